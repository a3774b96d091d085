# All nodes are restored from an older backup, as after a disaster (etcd issue 16028), while the guarded resource keeps
# its state, so the service grants tokens that the resource has already seen. No lock service can detect this:
# violations are expected, both in what clients saw and in what nodes applied. The resource's guard still rejects the
# stale tokens.
name: backup-restore
nodes: 3
seed: 34
time_limit: 12s
workload: {kind: guarded-resource, clients: 4, keys: 2, rate: 60/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, timeout: 1s}
nemesis:
  - {fault: disk-restore, target: all, age: 3s, at: 6s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, resource, agreement, recovery, beliefs]
coverage: {operations: 100, files: 1}
expect: {invalid: [linearizable, fencing, agreement], tolerated: [mutual-exclusion]}
