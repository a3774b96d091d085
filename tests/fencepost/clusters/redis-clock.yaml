library: redis-py
image: redis:7.2
time_limit: 12s
workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 10s, hold: 6s..7s}
nemesis:
  - {fault: clock, target: one, jump: +60s, at: 2s, for: 3s}
