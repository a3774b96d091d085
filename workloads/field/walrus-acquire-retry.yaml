# Redis is paused beyond redis-py's 5 s socket timeout during an acquire. The retry is refused by the key that the first
# attempt set. The walrus lock is unavailable until it expires.
name: walrus-acquire-retry
library: walrus
version: "0.9.8"
time_limit: 21s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k1, grant: before}
    - {at: 3s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 1000}, grant: again}
    - {at: 4s, client: 0, do: release, key: k1, grant: again}
    - {at: 12s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 6000}, grant: later}
    - {at: 13s, client: 0, do: release, key: k1, grant: later}
nemesis:
  - {fault: pause, target: [n1], at: 2s, for: 7s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
