# Control for redis-from-url-acquire: no reply is lost.
name: redis-from-url-acquire-control
library: redis-py:FromUrl
version: "8.2.1"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 2000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k2, grant: before}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: lost}
    - {at: 5500ms, client: 0, do: release, key: k1, grant: lost}
    - {at: 11s, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 5000}, grant: other}
    - {at: 17s, client: 1, do: release, key: k1, grant: other}
checks: [mutual-exclusion, available]
