seed: 1
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
seed: 2
#! 4: seed: found this field twice; expected each field once
