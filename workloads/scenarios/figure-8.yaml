# Figure 8 of the Raft paper, repeated with three nodes. n1 leads and is cut off with unreplicated entries. n2 is
# elected with n3's vote and loses n3 at once, so its entries are unreplicated too. Both are killed. n1 then leads n3
# and replicates its old entries, but its disk is so slow that its first entry of the new term is lost when it is
# killed. Finally n2 wins an election against n1, which overwrites anything that n1 committed by counting replicas of an
# old entry. Slow clocks keep n2 and n3 from leading too soon.
name: figure-8
nodes: 3
seed: 38
time_limit: 26500ms
workload: {kind: mutex, clients: 12, keys: 9, rate: 40/s, lease: 1s, hold: 5ms..40ms, overrun: 5%, timeout: 1s}
nemesis:
  - {fault: clock, target: [n3], rate: 0.4, at: 100ms, for: 26s}
  - {fault: clock, target: [n2], rate: 0.7, at: 100ms, for: 26s}
  - {fault: disk-slow, target: [n3], slow: 60ms..100ms, at: 100ms, for: 26s}
  - {fault: crash-loop, target: all, down: 20ms..60ms, up: 5s, at: 1s, every: 12500ms, for: 500ms}
  - {fault: disk-slow, target: [n1], slow: 350ms..500ms, at: 2600ms, every: 12500ms, for: 9900ms}
  - {fault: partition, shape: one, target: [n1], at: 2800ms, every: 12500ms, for: 2600ms}
  - {fault: crash-loop, target: [n3], down: 20ms..40ms, up: 5s, at: 3s, every: 12500ms, for: 500ms}
  - {fault: kill, target: [n3], at: 3550ms, every: 12500ms, for: 1500ms, when: {log: role=leader}}
  - {fault: kill, target: [n2], at: 4900ms, every: 12500ms, for: 3700ms}
  - {fault: kill, target: [n1], at: 5450ms, every: 12500ms, for: 600ms, when: {log: role=leader, after: 170ms}}
  - {fault: kill, target: [n3], at: 8200ms, every: 12500ms, for: 3s}
checks: [linearizable, fencing, recovery]
coverage: {operations: 100, leader_changes: 1, kills: 2}
expect: valid
