# Control for etcd-lock-dead-lease: etcd 3.5.0.
name: etcd-lock-dead-lease-control
library: etcd-lock-service
version: {server: "3.5.0"}
nodes: 1
time_limit: 20s
workload:
  kind: mutex
  clients: 3
  keys: 1
  rate: 10/s
  lease: 15s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 15000, wait_ms: 10000}, grant: first}
    - {at: 500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 10000}, grant: second}
    - {at: 6s, client: 0, do: release, key: k1, grant: first}
    - {at: 6500ms, client: 2, do: acquire, key: k1, value: {lease_ms: 15000, wait_ms: 5000}, grant: third}
    - {at: 13s, client: 1, do: release, key: k1, grant: second}
    - {at: 13s, client: 2, do: release, key: k1, grant: third}
checks: [mutual-exclusion]
