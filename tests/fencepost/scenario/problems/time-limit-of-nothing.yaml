time_limit: 0s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: time_limit: found '0s'; expected more than 0s
