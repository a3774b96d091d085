# Control for tooz-etcd-acquired: the holder is not paused.
name: tooz-etcd-acquired-control
library: tooz-etcd
nodes: 1
version: "9.2.0"
time_limit: 22s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 12000}, grant: second}
    - {at: 16s, client: 0, do: release, key: k1, grant: first}
    - {at: 18s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion, answers]
