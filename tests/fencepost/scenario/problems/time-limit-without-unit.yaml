time_limit: 60
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: time_limit: found '60'; expected a number with a unit, such as 500ms, 60s or 2m
