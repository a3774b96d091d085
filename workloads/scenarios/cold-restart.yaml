# The whole cluster is killed at once, and its nodes restart together, in quick succession or late; sometimes all have
# lost their unsynced writes (PySyncObj issues 84 and 202, etcd issue 14370). No token may be granted twice, and no
# acknowledged grant may be lost.
name: cold-restart
nodes: 3
seed: 8
time_limit: 22s
workload: {kind: mutex, clients: 6, keys: 3, rate: 120/s, lease: 1s, hold: 5ms..40ms, wait: 200ms, overrun: 2%, timeout: 1s}
nemesis:
  - {fault: kill, target: all, at: 2s, for: 500ms}
  - {fault: kill, target: all, stagger: 100ms, when: {counter: grants, grows: 1}, at: 6s, for: 500ms}
  - {fault: kill, target: all, stagger: 800ms, at: 10s, for: 500ms}
  - {fault: disk-lose-unsynced, target: all, at: 15s, for: 500ms}
  - {fault: stop, target: all, at: 19s, for: 500ms}
checks: [linearizable, mutual-exclusion, fencing, recovery, beliefs]
coverage: {operations: 300, kills: 3, disks: 1, stops: 1}
expect: valid
