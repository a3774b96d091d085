# redis-py 2.10.6 sets a key and its expiry with two commands. The first reply is lost and the retry is refused, so the
# key never expires.
name: redis2-lost-reply
library: redis-setnx
version: "2.10.6"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 2000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k2, grant: before}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: lost}
    - {at: 12s, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 4000}, grant: other}
    - {at: 17s, client: 1, do: release, key: k1, grant: other}
nemesis:
  - {fault: lose-reply, target: one, at: 3s, for: 3s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
