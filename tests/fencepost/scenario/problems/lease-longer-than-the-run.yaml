time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2m, hold: 50ms..500ms}
#! 2: workload.lease: found a lease of 120s in a run of 60s; expected less than the time limit
