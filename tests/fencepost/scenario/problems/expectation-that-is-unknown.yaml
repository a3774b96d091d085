time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
expect: ok
#! 3: expect: found 'ok'; expected valid, {invalid: [checks]} or {excused: [checks]}
