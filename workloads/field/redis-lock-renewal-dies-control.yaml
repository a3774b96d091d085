# Control for redis-lock-renewal-dies: the outage falls between two renewals.
name: redis-lock-renewal-dies-control
library: python-redis-lock:Redis5
version: "4.0.1"
time_limit: 21s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 12s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, grant: held}
    - {at: 14s, client: 1, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, grant: second}
    - {at: 18s, client: 1, do: release, key: k1, grant: second}
    - {at: 18s, client: 0, do: release, key: k1, grant: held}
nemesis:
  - {fault: kill, target: [n1], at: 2s, for: 1800ms}
checks: [mutual-exclusion]
