time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2 ticks, hold: 50ms..500ms}
#! 2: workload.lease: found '2 ticks'; expected a number with a unit, such as 500ms, 60s or 2m
