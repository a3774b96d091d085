# Redis is paused beyond redis-py's 5 s socket timeout during an acquire. The retry is refused by the key that the first
# attempt set. The lock has no expiry, so it stays forever.
name: redis-acquire-retry
library: redis-py:WithoutTimeout
version: "8.2.1"
time_limit: 20s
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
    - {at: 1500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 15000}, grant: again}
    - {at: 19s, client: 0, do: release, key: k1, grant: again}
nemesis:
  - {fault: pause, target: [n1], at: 1s, for: 6500ms}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
