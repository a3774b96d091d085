# Control for kazoo-lost-session: the client first releases the lost lock.
name: kazoo-lost-session-control
library: kazoo:Kept
nodes: 1
version: "2.11.0"
time_limit: 32s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: lost}
    - {at: 15s, client: 0, do: release, key: k1, grant: lost}
    - {at: 18s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 8000}, grant: again}
    - {at: 28s, client: 0, do: release, key: k1, grant: again}
nemesis:
  - {fault: client-pause, target: [client-0], at: 2s, for: 10s}
checks: [mutual-exclusion, available]
