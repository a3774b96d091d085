# Control for redlock-py-one-server-down: all servers are up.
name: redlock-py-one-server-down-control
library: redlock-py
nodes: 3
version: "1.0.8"
time_limit: 26s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 25s
  hold: 10ms..50ms
  steps:
    - {at: 2s, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: first}
    - {at: 7s, client: 0, do: release, key: k1, grant: first}
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 6000}, grant: second}
    - {at: 21s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion, available]
