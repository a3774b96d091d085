# With a read timeout of 2 s, two calls time out and phpredis keeps the connection. Their replies answer the next
# acquire: two holders.
name: symfony-old-replies
library: symfony:timeout
time_limit: 22s
workload:
  kind: mutex
  clients: 2
  keys: 3
  rate: 10/s
  lease: 20s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: warm}
    - {at: 0.5s, client: 0, do: release, key: k1, grant: warm}
    - {at: 3s, client: 0, do: acquire, key: k2, value: {lease_ms: 20000, wait_ms: 0}, grant: a}
    - {at: 5.5s, client: 0, do: acquire, key: k3, value: {lease_ms: 20000, wait_ms: 0}, grant: b}
    - {at: 11s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {at: 13s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: second}
    - {at: 16s, client: 1, do: release, key: k1, grant: first}
    - {at: 16s, client: 0, do: release, key: k1, grant: second}
nemesis:
  - {fault: pause, target: one, at: 2s, for: 7s}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
