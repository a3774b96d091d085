# Control for etcd-lock-no-lease: the client sends a 70 s lease.
name: etcd-lock-no-lease-control
library: etcd-lock-service
nodes: 1
time_limit: 75s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 70s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 5000}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 65000}, grant: second}
    - {at: 68s, client: 0, do: release, key: k1, grant: first}
    - {at: 69s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion]
