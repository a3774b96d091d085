time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
coverage: {expiries: 1}
#! 3: coverage.expiries: found 1; expected at most 0, the maximum for a run without faults or overrun
