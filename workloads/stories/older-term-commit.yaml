# Figure 8 of the Raft paper, once, slowly enough for real nodes, which take a second to start. n1 leads, is cut off
# from n3 and then from n2, and accepts requests that it cannot replicate (one of the five arrives before n1 notices the
# cut). n2 is elected with n3's vote; its first entry is still on the slow link to n3 when both are killed. n1 then
# leads n3, which syncs n1's log, so an entry of an older term is on a majority. n1 and n3 are killed before n1's slow
# disk has an entry of the new term (unless the unsynced write happens to survive). Then n2 wins against n1, because its
# log ends in a later term, and n1's grant is overwritten. The cut between n1 and n2 lasts until n1 is dead, or n1 would
# receive what n2 sent before it was killed.
name: older-term-commit-story
mutant: older-term-commit
nodes: 3
seed: 1
time_limit: 18s
workload:
  kind: mutex
  clients: 16
  keys: 8
  rate: 50/s
  lease: 10s
  hold: 1ms..10ms
  timeout: 1s
  steps:
    - {at: 1100ms, client: 2, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 1400ms, client: 2, do: acquire, key: k2, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 2200ms, client: 0, do: acquire, key: k3, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 2700ms, client: 3, do: acquire, key: k4, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 2800ms, client: 6, do: acquire, key: k5, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 2900ms, client: 9, do: acquire, key: k6, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 3s, client: 12, do: acquire, key: k7, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 3100ms, client: 15, do: acquire, key: k8, value: {lease_ms: 10000, wait_ms: 0}}
    - {at: 17s, client: 1, do: inspect, key: k1}
nemesis:
  - {fault: transfer, target: [n1], at: 100ms, for: 500ms}
  - {fault: delay, cuts: [[n2, n3]], delay: 300ms, at: 500ms, for: 4400ms}
  - {fault: disk-slow, target: [n1], slow: 450ms, at: 1300ms, for: 12s}
  - {fault: partition, cuts: [[n1, n3], [n3, n1]], at: 1800ms, for: 3400ms}
  - {fault: partition, cuts: [[n1, n2], [n2, n1]], at: 2600ms, for: 7900ms}
  - {fault: kill, target: [n3], when: {log: role=leader}, at: 2700ms, for: 800ms}
  - {fault: kill, target: [n2], when: {log: role=leader, after: 60ms}, at: 2700ms, for: 6s}
  - {fault: kill, target: [n1], when: {log: role=leader, after: 80ms}, at: 5s, for: 800ms}
  - {fault: kill, target: [n3], when: {log: role=leader, after: 80ms}, at: 5s, for: 9s}
checks: [linearizable, fencing, agreement]
expect: {invalid: [agreement]}
