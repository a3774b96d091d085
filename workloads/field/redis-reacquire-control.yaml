# Control for redis-reacquire: redis-py 8.2.0.
name: redis-reacquire-control
library: redis-py:ZeroTimeout
version: "8.2.0"
time_limit: 6s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 0, do: renew, key: k1, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: second}
    - {at: 3s, client: 1, do: release, key: k1, grant: second}
    - {at: 3s, client: 0, do: release, key: k1, grant: first}
checks: [mutual-exclusion]
