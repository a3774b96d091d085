# Control for redis-lock-timeout-restarts: the lock is not released during the wait.
name: redis-lock-timeout-restarts-control
library: python-redis-lock:Redis5
version: "4.0.1"
time_limit: 31s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: first}
    - {at: 0s, client: 1, do: acquire, key: k2, value: {lease_ms: 30000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 1, do: release, key: k2, grant: before}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 12000}, grant: late}
    - {at: 15s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: client-pause, target: [client-1], at: 11s, for: 1s}
checks: [mutual-exclusion, timely]
