# Control for redis-lock-renewal-dies-longer: the outage falls between two renewals.
name: redis-lock-renewal-dies-longer-control
library: python-redis-lock
version: "4.0.1"
time_limit: 52s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 36s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 36000, wait_ms: 0}, grant: held}
    - {at: 42s, client: 1, do: acquire, key: k1, value: {lease_ms: 36000, wait_ms: 0}, grant: second}
    - {at: 46s, client: 1, do: release, key: k1, grant: second}
    - {at: 46s, client: 0, do: release, key: k1, grant: held}
nemesis:
  - {fault: kill, target: [n1], at: 3s, for: 7500ms}
checks: [mutual-exclusion]
