# In python-redis-lock 3.3.1, a release between a waiter's SET and BLPOP does not wake it.
name: redis-lock-lost-signal
library: python-redis-lock:Redis4
version: "3.3.1"
time_limit: 28s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 700ms, client: 1, do: release, key: k2, grant: before}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 12000}, grant: second}
    - {at: 5s, client: 0, do: release, key: k1, grant: first}
    - {at: 24s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: delay, cuts: [[client-1, n1]], delay: 800ms, at: 1s, for: 5500ms}
checks: [available]
expect: {invalid: [available]}
