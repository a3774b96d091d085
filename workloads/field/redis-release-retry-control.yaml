# Control for redis-release-retry: no reply is lost.
name: redis-release-retry-control
library: redis-py:WithoutTimeout
version: "8.2.1"
time_limit: 16s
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
    - {at: 400ms, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: again}
    - {at: 4500ms, client: 0, do: release, key: k1, grant: again}
checks: [mutual-exclusion, answers]
