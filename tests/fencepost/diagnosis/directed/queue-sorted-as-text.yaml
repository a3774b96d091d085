# More than ten acquires wait for one lock, so the tenth sorts before the second.
place: sim
time_limit: 6s
workload: {kind: mutex, clients: 14, keys: 1, rate: 8/s, lease: 2s, hold: 400ms..500ms, wait: 5s, reads: 0, overrun: 0%}
checks: [order]
