time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 500us, hold: 50ms..500ms}
#! 2: workload.lease: found '500us'; expected a duration in whole milliseconds, such as 50ms
