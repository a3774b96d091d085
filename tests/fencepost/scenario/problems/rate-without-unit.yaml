time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200, lease: 2s, hold: 50ms..500ms}
#! 2: workload.rate: found '200'; expected a number per second, such as 200/s
