# With a read timeout of 2 s, a release times out and phpredis keeps the connection. Each call then reads the previous
# reply: two holders.
name: laravel-old-replies
library: laravel:timeout
time_limit: 18s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 15s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 15000, wait_ms: 0}, grant: a}
    - {at: 3s, client: 0, do: release, key: k2, grant: a}
    - {at: 9s, client: 0, do: acquire, key: k2, value: {lease_ms: 15000, wait_ms: 0}, grant: b}
    - {at: 10s, client: 1, do: acquire, key: k1, value: {lease_ms: 15000, wait_ms: 0}, grant: first}
    - {at: 12s, client: 0, do: acquire, key: k1, value: {lease_ms: 15000, wait_ms: 0}, grant: second}
    - {at: 15s, client: 1, do: release, key: k1, grant: first}
    - {at: 15s, client: 0, do: release, key: k1, grant: second}
nemesis:
  - {fault: pause, target: one, at: 2s, for: 5s}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
