# A kazoo waiter times out, and its connection breaks while it deletes its queue node. The session survives, so the node
# stays and blocks every later client.
name: kazoo-dead-contender
library: kazoo:LongSession
nodes: 1
version: "2.11.0"
time_limit: 25s
workload:
  kind: mutex
  clients: 3
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 4500}, grant: gave-up}
    - {at: 11s, client: 0, do: release, key: k1, grant: first}
    - {at: 14s, client: 2, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 6000}, grant: next}
    - {at: 21s, client: 2, do: release, key: k1, grant: next}
nemesis:
  - {fault: delay, cuts: [[client-1, n1]], delay: 2s, at: 3s, for: 4s}
  - {fault: reset, cuts: [[client-1, n1]], interval: 200ms, at: 5800ms, for: 500ms}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
