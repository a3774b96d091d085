# Control for redis-acquire-retry-fast: the default socket timeout of 5 s.
name: redis-acquire-retry-fast-control
library: redis-py:WithoutTimeout
version: "8.2.1"
time_limit: 14s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k1, grant: before}
    - {at: 1500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 4000}, grant: again}
    - {at: 6s, client: 0, do: release, key: k1, grant: again}
    - {at: 7s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 5000}, grant: later}
    - {at: 8s, client: 0, do: release, key: k1, grant: later}
nemesis:
  - {fault: pause, target: [n1], at: 1s, for: 1500ms}
checks: [mutual-exclusion, available]
