# Figure 8 of the Raft paper. a accepts an entry that it cannot replicate. b is elected, and dies before its own entry
# has crossed the slow link. a leads again, copies its old entry to c, and wrongly commits it. It dies before its slow
# disk has an entry of the new term, so b wins once more and overwrites the committed entry.
mutant: older-term-commit
place: docker
nodes: 3
roles: {a: leader, b: follower, c: follower}
workload:
  steps:
    - {id: ahead, after: lag, client: 0, node: a, do: acquire, key: spare, needs: granted}
    - {id: entry, after: cut.started, client: 0, do: acquire, key: billing, lease: 10s}
nemesis:
  - {id: link, fault: delay, cuts: [[b, c]], delay: 300ms, until: b-down}
  - {id: lag, fault: partition, cuts: [[a, c], [c, a]], after: link, until: b-down}
  - {id: cut, fault: partition, cuts: [[a, b], [b, a]], after: ahead, until: a-down}
  - {id: c-down, fault: kill, target: c, after: ahead, when: {log: role=leader, node: b}, until: lag.healed}
  - {id: b-down, fault: kill, target: b, after: c-down, at: 100ms, until: c-away}
  - {id: disk, fault: disk-slow, target: a, slow: 450ms, after: ahead.started, until: c-away}
  - {id: a-down, fault: kill, target: a, after: b-down, when: {log: role=leader, node: a, after: 150ms}, until: c-away}
  - {id: c-away, fault: kill, target: c, after: a-down, until: a.serves}
