# Control for redis-lost-reply: no reply is lost.
name: redis-lost-reply-control
library: redis-py:WithoutTimeout
version: "8.2.1"
time_limit: 22s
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
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 12000}, grant: again}
    - {at: 20s, client: 0, do: release, key: k1, grant: again}
checks: [mutual-exclusion, available]
