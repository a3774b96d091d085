time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [fencing, fencing]
#! 3: checks: found fencing twice; expected each check once
