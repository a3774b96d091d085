time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, wait: 60s, hold: 50ms..500ms}
#! 2: workload.wait: found a wait of 60s in a run of 60s; expected less than the time limit
