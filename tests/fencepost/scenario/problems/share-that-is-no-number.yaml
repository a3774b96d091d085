time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, reads: some, hold: 50ms..500ms}
#! 2: workload.reads: found 'some'; expected a percentage, such as 1%, or a fraction from 0 to 1, such as 0.01
