# Control for redis-lock-lost-signal-newest: the delay is shorter than the signal's lifetime.
name: redis-lock-lost-signal-newest-control
library: python-redis-lock:Redis5
version: "4.0.1"
time_limit: 34s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 700ms, client: 1, do: release, key: k2, grant: before}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 18000}, grant: second}
    - {at: 8600ms, client: 0, do: release, key: k1, grant: first}
    - {at: 30s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: delay, cuts: [[client-1, n1]], delay: 300ms, at: 1s, for: 10s}
checks: [available]
