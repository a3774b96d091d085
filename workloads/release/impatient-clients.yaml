# Replies take about as long as clients wait for them, so calls time out, are retried, and are answered late. Messages
# between nodes are also duplicated and reordered. No call may take effect twice, or after it was reported as failed.
name: impatient-clients
nodes: 3
seed: 6
time_limit: 14s
workload: {kind: retries, clients: 12, keys: 3, rate: 120/s, lease: 1s, hold: 1ms..30ms, wait: 100ms, timeout: 300ms, shared: 4}
nemesis:
  - {fault: delay, delay: 30ms..120ms, target: all, at: 1s, for: 6s}
  - {fault: duplicate, share: 80%, target: all, at: 8s, for: 5s}
  - {fault: reorder, share: 20%, target: all, at: 9s, for: 4s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 100, links: 3}
expect: valid
