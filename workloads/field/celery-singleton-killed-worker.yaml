# A celery-singleton worker is killed. Without `lock_expiry`, its task can never be queued again.
name: celery-singleton-killed-worker
library: celery-singleton
version: "0.3.1"
time_limit: 45s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 36s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: second}
    - {at: 38s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: third}
    - {at: 41s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: fourth}
nemesis:
  - {fault: client-kill, target: [client-0], at: 1s, for: 1s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
