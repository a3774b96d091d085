# The leader is cut off from the API server. Its renewal has no time limit, so it keeps leading beside its successor.
name: kubernetes-hung-renewal
library: kubernetes
time_limit: 60s
ready_timeout: 2m
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 10s
  hold: 10ms
  steps:
    - {id: leader, client: 0, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 10000}, grant: a}
    - {id: rival, after: leader, at: 500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 25000}, grant: b}
    - {id: ask, after: rival, at: 15s, client: 0, do: lost, key: k1, grant: a}
    - {after: ask, client: 0, do: release, key: k1, grant: a}
    - {after: ask, client: 1, do: release, key: k1, grant: b}
nemesis:
  - {fault: partition, cuts: [[client-0, n2], [n2, client-0]], after: leader, at: 1s, until: ask, for: 50s}
checks: [told]
expect: {invalid: [told]}
