# redis-py 2.10.6 sets a key and its expiry with two commands. A client is killed between them, and the key stays
# forever.
name: redis2-killed-client
library: redis-setnx
version: "2.10.6"
time_limit: 22s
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
    - {at: 6s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: killed}
    - {at: 14s, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 6000}, grant: other}
    - {at: 15s, client: 1, do: release, key: k1, grant: other}
nemesis:
  - {fault: delay, cuts: [[client-0, n1], [n1, client-0]], delay: 2s, at: 1s, for: 9s}
  - {fault: client-kill, target: [client-0], at: 9s, for: 1s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
