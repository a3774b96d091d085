# A follower's wall clock jumps forward between two renewals. It takes the Lease for expired, and leads as well.
# It polls more often than the leader renews, because its duration is shorter.
name: kubernetes-clock
library: kubernetes
time_limit: 60s
ready_timeout: 2m
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 15s
  hold: 10ms
  steps:
    - {id: leader, client: 0, do: acquire, key: k1, value: {lease_ms: 40000, wait_ms: 10000}, grant: a}
    - {id: rival, after: leader, at: 500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 15000, wait_ms: 12000}, grant: b}
    - {id: ask, after: rival, at: 1s, client: 0, do: lost, key: k1, grant: a}
    - {after: ask, client: 0, do: release, key: k1, grant: a}
    - {after: ask, client: 1, do: release, key: k1, grant: b}
nemesis:
  - {fault: client-clock, target: [client-1], jump: +60s, after: leader, at: 2s, until: ask, for: 30s}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
