# Control for redis-extend-retry: the server is not paused.
name: redis-extend-retry-control
library: redis-py:Extended
version: "8.2.1"
time_limit: 32s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 10s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 10000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: renew, key: k2, grant: before}
    - {at: 400ms, client: 0, do: release, key: k2, grant: before}
    - {at: 1s, client: 0, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 0}, grant: extended}
    - {at: 4s, client: 0, do: renew, key: k1, grant: extended}
    - {at: 24s, client: 1, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 5000}, grant: next}
    - {at: 29500ms, client: 1, do: release, key: k1, grant: next}
checks: [mutual-exclusion, available]
