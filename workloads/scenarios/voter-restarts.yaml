# Two candidates of one term, n1 and n2, cannot reach each other. The third node votes for one and restarts before the
# other's request, delayed by a slow disk, arrives. The new leader restarts too, so the voter does not hear from it, and
# the voter's slow clock keeps it from becoming a candidate. A vote must survive a crash, so that the term has only one
# leader.
name: voter-restarts
nodes: 3
seed: 37
time_limit: 20s
workload: {kind: mutex, clients: 2, keys: 2, rate: 1/s, lease: 1s, hold: 5ms..60ms, timeout: 1s}
nemesis:
  - {fault: clock, target: [n3], rate: 0.3, at: 100ms, for: 19s}
  - {fault: disk-slow, target: [n1], slow: 350ms..550ms, at: 100ms, for: 19s}
  - {fault: disk-slow, target: [n3], slow: 40ms..90ms, at: 100ms, for: 19s}
  - {fault: partition, cuts: [[n1, n2], [n2, n1]], at: 1200ms, every: 4500ms, for: 2200ms}
  - {fault: crash-loop, target: all, down: 20ms..60ms, up: 5s, at: 1600ms, every: 4500ms, for: 500ms}
  - {fault: crash-loop, target: [n3], down: 20ms..40ms, up: 5s, at: 2150ms, every: 4500ms, for: 700ms, when: {log: role=leader}}
  - {fault: kill, target: leader, at: 2150ms, every: 4500ms, for: 800ms, when: {log: role=leader}}
checks: [linearizable, fencing, recovery]
# The subject is elections, which `agreement` judges. Leaders rarely last long enough to serve a client.
coverage: {grants: 0, contended: 0, leader_changes: 1, stops: 1}
expect: valid
