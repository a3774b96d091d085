seed: -1
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: seed: found '-1'; expected a whole number from 0 to 9223372036854775807
