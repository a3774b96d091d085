# Control for kubernetes-durations: both candidates have the same duration.
name: kubernetes-durations-control
library: kubernetes
time_limit: 60s
ready_timeout: 2m
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 25s
  hold: 10ms
  steps:
    - {id: leader, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 10000}, grant: a}
    - {id: rival, after: leader, at: 500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 10000}, grant: b}
    - {id: ask, after: rival, at: 1s, client: 0, do: lost, key: k1, grant: a}
    - {after: ask, client: 0, do: release, key: k1, grant: a}
    - {after: ask, client: 1, do: release, key: k1, grant: b}
checks: [mutual-exclusion]
