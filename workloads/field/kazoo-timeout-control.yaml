# Control for kazoo-timeout: no other client waits.
name: kazoo-timeout-control
library: kazoo
version: "2.11.0"
nodes: 1
time_limit: 32s
workload:
  kind: mutex
  clients: 6
  keys: 2
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 5, do: acquire, key: k2, value: {lease_ms: 1000, wait_ms: 0}, grant: connect5}
    - {at: 700ms, client: 5, do: release, key: k2, grant: connect5}
    - {at: 4s, client: 5, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 3000}, grant: late}
    - {at: 28s, client: 0, do: release, key: k1, grant: held}
checks: [mutual-exclusion, timely]
