# Redis is paused beyond redis-py's 5 s socket timeout during a release. The retry finds no lock, so a successful
# release in redis-lock-py raises `LockNotOwnedError`.
name: redis-lock-py-release-retry
library: redis-lock-py
version: "1.3.0"
time_limit: 21s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k1, grant: before}
    - {at: 400ms, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: again}
    - {at: 3s, client: 0, do: release, key: k1, grant: again}
nemesis:
  - {fault: pause, target: [n1], at: 2s, for: 7s}
checks: [mutual-exclusion, answers]
expect: {invalid: [answers]}
