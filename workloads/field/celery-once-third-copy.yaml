# A task outlives its celery-once lock, and a second one starts, as documented. When the first ends, it deletes the
# second's lock, and a third starts.
name: celery-once-third-copy
library: celery-once
version: "3.0.1"
time_limit: 12s
workload:
  kind: mutex
  clients: 3
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 3500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: second}
    - {at: 4500ms, client: 0, do: release, key: k1, grant: first}
    - {at: 5s, client: 2, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: third}
    - {at: 6s, client: 2, do: release, key: k1, grant: third}
    - {at: 6200ms, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
