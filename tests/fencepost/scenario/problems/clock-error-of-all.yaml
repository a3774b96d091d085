time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
assumptions: {clock_error: 100%}
#! 3: assumptions.clock_error: found '100%'; expected less than 100%
