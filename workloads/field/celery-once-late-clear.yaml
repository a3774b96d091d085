# celery-once deletes a lock by name, whichever task holds it. Redis is paused for 7.5 s during a release, so redis-py 8
# retries the DEL. It arrives after the next task has acquired the lock, and a third task starts.
name: celery-once-late-clear
library: celery-once
version: "3.0.1"
time_limit: 34s
workload:
  kind: mutex
  clients: 3
  keys: 2
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 30000, wait_ms: 0}, grant: before1}
    - {at: 1s, client: 1, do: release, key: k2, grant: before1}
    - {at: 3s, client: 2, do: acquire, key: k2, value: {lease_ms: 30000, wait_ms: 0}, grant: before2}
    - {at: 3500ms, client: 2, do: release, key: k2, grant: before2}
    - {at: 9s, client: 0, do: release, key: k1, grant: first}
    - {at: 12500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: second}
    - {at: 20s, client: 2, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: third}
    - {at: 23s, client: 2, do: release, key: k1, grant: third}
    - {at: 23s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: pause, target: [n1], at: 8s, for: 7500ms}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
