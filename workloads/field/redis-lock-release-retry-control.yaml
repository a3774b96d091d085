# Control for redis-lock-release-retry: no reply is lost.
name: redis-lock-release-retry-control
library: python-redis-lock
version: "4.0.1"
time_limit: 30s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 25s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k1, grant: before}
    - {at: 400ms, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: again}
    - {at: 4500ms, client: 0, do: release, key: k1, grant: again}
checks: [mutual-exclusion, answers]
