nodes: 0
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: nodes: found '0'; expected a whole number from 1 to 99
