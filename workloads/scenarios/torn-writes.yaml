# One node's disk stalls, and the node is killed repeatedly with a write in flight, which may be torn. A torn record
# must be truncated before anything is appended, or the log looks corrupt at the next start.
name: torn-writes
nodes: 3
seed: 41
time_limit: 10s
workload: {kind: mutex, clients: 3, keys: 1, rate: 5/s, lease: 1s, hold: 1ms..10ms, timeout: 1s}
nemesis:
  - {fault: disk-stall, target: [n3], at: 1s, for: 8s}
  - {fault: crash-loop, target: [n3], up: 1s..2s, at: 2s, for: 7s}
checks: [linearizable, fencing, recovery]
# The subject is the replicated log, which `agreement` judges, so the few requests need not compete.
coverage: {contended: 0, operations: 10, disks: 1, stops: 1}
expect: valid
