# Control for etcd-repeated-unlock: the Unlock is not repeated.
name: etcd-repeated-unlock-control
library: etcd-lock-service:OneLease
nodes: 1
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 10s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 5000}, grant: first}
    - {at: 2s, client: 0, do: release, key: k1, grant: first}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 5000}, grant: second}
    - {at: 6s, client: 1, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 3000}, grant: other}
    - {at: 10s, client: 0, do: release, key: k1, grant: second}
    - {at: 11s, client: 1, do: release, key: k1, grant: other}
nemesis:
  - {fault: lose-reply, target: one, at: 1s, for: 2s}
checks: [mutual-exclusion]
