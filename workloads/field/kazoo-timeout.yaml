# A kazoo client with a 3 s timeout queues behind waiters that give up one by one. Its timeout restarts each time.
name: kazoo-timeout
library: kazoo
version: "2.11.0"
nodes: 1
time_limit: 32s
workload:
  kind: mutex
  clients: 6
  keys: 2
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 5, do: acquire, key: k2, value: {lease_ms: 1000, wait_ms: 0}, grant: connect5}
    - {at: 700ms, client: 5, do: release, key: k2, grant: connect5}
    - {at: 3200ms, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 10000}, grant: waits1}
    - {at: 3400ms, client: 2, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 7500}, grant: waits2}
    - {at: 3600ms, client: 3, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 5000}, grant: waits3}
    - {at: 3800ms, client: 4, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 2500}, grant: waits4}
    - {at: 4s, client: 5, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 3000}, grant: late}
    - {at: 28s, client: 0, do: release, key: k1, grant: held}
checks: [mutual-exclusion, timely]
expect: {invalid: [timely]}
