# A reply to an acquire is lost. redis-py retries the command, which is refused by the key that the first attempt set.
# celery-once raises `AlreadyQueued` until the lock expires.
name: celery-once-lost-reply
library: celery-once
version: "3.0.1"
time_limit: 30s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 25s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 25000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k2, grant: before}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: lost}
    - {at: 4300ms, client: 0, do: release, key: k1, grant: lost}
    - {at: 11s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: other}
    - {at: 11500ms, client: 1, do: release, key: k1, grant: other}
    - {at: 14s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: again}
    - {at: 14500ms, client: 1, do: release, key: k1, grant: again}
    - {at: 17s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: more}
    - {at: 17500ms, client: 1, do: release, key: k1, grant: more}
    - {at: 20s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: last}
nemesis:
  - {fault: lose-reply, target: one, at: 3s, for: 3s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
