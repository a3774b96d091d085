# Control for redis-sentinel-failover: the lock is replicated before the failover.
name: redis-sentinel-failover-control
library: redis-sentinel:Trusting
version: "8.2.1"
nodes: 3
time_limit: 32s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 15s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {at: 25s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: second}
    - {at: 26s, client: 1, do: release, key: k1, grant: second}
    - {at: 27s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: kill, target: [n1], at: 17s, for: 12s}
checks: [mutual-exclusion]
