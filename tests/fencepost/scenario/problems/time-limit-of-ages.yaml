time_limit: 9999999999999h
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: time_limit: found '9999999999999h'; expected at most 168h (7 days)
