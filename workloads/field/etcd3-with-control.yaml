# Control for etcd3-with: the holder releases within 10 s.
name: etcd3-with-control
library: etcd3:With
nodes: 1
version: "0.12.0"
time_limit: 40s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 10000}, grant: second}
    - {at: 6s, client: 0, do: release, key: k1, grant: first}
    - {at: 15s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion]
