# A reply to an acquire is lost. redis-py retries the command, which is refused by the key that the first attempt set.
# The sherlock lock is unavailable until it expires.
name: sherlock-lost-reply
library: sherlock
version: "0.4.1"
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
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: again}
    - {at: 13500ms, client: 1, do: release, key: k1, grant: again}
    - {at: 15500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: last}
nemesis:
  - {fault: lose-reply, target: one, at: 3s, for: 3s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
