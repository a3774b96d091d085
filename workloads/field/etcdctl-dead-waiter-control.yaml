# Control for etcdctl-dead-waiter: the pause is shorter than the session.
name: etcdctl-dead-waiter-control
library: etcdctl
nodes: 1
time_limit: 30s
workload:
  kind: mutex
  clients: 3
  keys: 1
  rate: 10/s
  lease: 4s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 3000}, grant: first}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 25000}, grant: second}
    - {at: 18s, client: 0, do: release, key: k1, grant: first}
    - {at: 20s, client: 2, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 2000}, grant: third}
    - {at: 24s, client: 1, do: release, key: k1, grant: second}
    - {at: 24s, client: 2, do: release, key: k1, grant: third}
nemesis:
  - {fault: client-pause, target: [client-1], at: 5s, for: 1s}
checks: [mutual-exclusion]
