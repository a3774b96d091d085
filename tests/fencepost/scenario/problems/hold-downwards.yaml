time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 500ms..50ms}
#! 2: workload.hold: found '500ms..50ms'; expected an ascending range
