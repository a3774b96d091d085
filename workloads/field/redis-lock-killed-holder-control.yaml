# Control for redis-lock-killed-holder: the holder releases the lock.
name: redis-lock-killed-holder-control
library: python-redis-lock
version: "4.0.1"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 18000}, grant: waiter}
    - {at: 4s, client: 0, do: release, key: k1, grant: first}
    - {at: 19s, client: 1, do: release, key: k1, grant: waiter}
checks: [mutual-exclusion, available]
