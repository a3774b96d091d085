# Waiters time out just as the lock is released to them (atomix issue 500): holds last about as long as waits, within 20
# ms. A waiter that is told that it timed out must not have been granted the lock.
name: waiter-timeout-race
nodes: 3
seed: 38
time_limit: 14s
workload: {kind: mutex, clients: 6, keys: 2, rate: 100/s, lease: 3s, hold: 80ms..120ms, wait: 100ms, reads: 10%, timeout: 1s}
nemesis:
  - {fault: delay, target: leader, delay: 5ms..15ms, at: 2s, every: 6s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, links: 2}
expect: valid
