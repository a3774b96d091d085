# Control for etcdctl-goes-on: the Go library, whose session reports the loss.
name: etcdctl-goes-on-control
library: go-etcd
nodes: 1
time_limit: 26s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 4s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 5000}, grant: first}
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 5000}, grant: second}
    - {at: 20s, client: 0, do: lost, key: k1, grant: first}
    - {at: 22s, client: 0, do: release, key: k1, grant: first}
    - {at: 23s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: client-partition, target: all, at: 3s, for: 8s}
checks: [told]
