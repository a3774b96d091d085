time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 0/s, lease: 2s, hold: 50ms..500ms}
#! 2: workload.rate: found '0/s'; expected more than 0/s
