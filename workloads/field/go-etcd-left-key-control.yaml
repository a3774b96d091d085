# Control for go-etcd-left-key: the deadline is longer than the delay.
name: go-etcd-left-key-control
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
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 2000}, grant: warm}
    - {at: 1s, client: 0, do: release, key: k1, grant: warm}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 4000}, grant: late}
    - {at: 8s, client: 0, do: release, key: k1, grant: late}
    - {at: 12s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 10000}, grant: next}
    - {at: 23s, client: 1, do: release, key: k1, grant: next}
nemesis:
  - {fault: delay, cuts: [[client-0, n1], [n1, client-0]], delay: 600ms, at: 2s, for: 4s}
checks: [available]
