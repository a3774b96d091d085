# Grants arrive just after their clients' timeouts, and no lease ends within the run.
place: sim
time_limit: 3s
workload: {kind: mutex, clients: 24, shared: 8, keys: 24, rate: 60/s, lease: 1h, hold: 0ms..10ms, wait: 0s, overrun: 0%, timeout: 100ms}
nemesis:
  - {fault: delay, delay: 20ms..60ms, target: all, at: 200ms, for: 2s}
checks: [ghosts]
