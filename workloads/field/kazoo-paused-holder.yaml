# A kazoo holder is paused beyond its session timeout, and another client acquires the lock and writes. The first then
# writes before it learns of the loss.
name: kazoo-paused-holder
library: kazoo
nodes: 1
version: "2.11.0"
time_limit: 26s
workload:
  kind: guarded-resource
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first}
    - {at: 1800ms, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 13000}, grant: second}
    - {at: 3s, client: 0, do: write, key: k1, value: {data: 1, guarded: false}, grant: first}
    - {at: 6s, client: 1, do: write, key: k1, value: {data: 2, guarded: false}, grant: second}
    - {at: 20s, client: 0, do: release, key: k1, grant: first}
    - {at: 21s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: client-pause, target: [client-0], at: 2s, for: 12s}
checks: [protects]
expect: {invalid: [protects]}
