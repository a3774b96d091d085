# One node's data is corrupted while another node lags behind. If it continued without the lost entries, the two would
# agree on a log that lacks acknowledged operations. A node must tell corruption from a torn write, and refuse to start.
name: damaged-disk
nodes: 3
seed: 33
time_limit: 17s
workload: {kind: mutex, clients: 4, keys: 2, rate: 60/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 3%, timeout: 1s}
nemesis:
  - {fault: transfer, target: [n1], at: 1s, every: 7s, for: 500ms}
  - {fault: partition, shape: one, target: [n3], at: 2s, every: 7s, for: 2200ms}
  - {fault: kill, target: [n1], at: 2800ms, every: 7s, for: 3200ms}
  - {fault: disk-flip, target: [n2], share: 60%, at: 3s, for: 3s}
  - {fault: disk-truncate, target: [n2], share: 60%, at: 10s, for: 3s}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 100, files: 1, kills: 1, transfers: 0}  # n1 may already be the leader
expect: valid
