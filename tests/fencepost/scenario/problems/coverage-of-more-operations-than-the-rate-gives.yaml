time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
coverage: {operations: 12001}
#! 3: coverage.operations: found 12001; expected at most 12000, the maximum for 200/s for 60s
