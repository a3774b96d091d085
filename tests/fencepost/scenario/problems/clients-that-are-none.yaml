time_limit: 60s
workload: {kind: mutex, clients: 0, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 2: workload.clients: found '0'; expected a whole number from 1 to 10000
