# Redis with default persistence is killed and restarted. It loses a tooz lock, and a second client acquires it.
name: tooz-redis-restart
library: tooz-redis
system: redis_by_default:Plain
nodes: 1
version: "9.2.0"
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 10s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 0}, grant: first}
    - {at: 5s, client: 1, do: acquire, key: k1, value: {lease_ms: 10000, wait_ms: 0}, grant: second}
    - {at: 6s, client: 0, do: lost, key: k1, grant: first}
    - {at: 8s, client: 1, do: release, key: k1, grant: second}
    - {at: 9s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: kill, target: [n1], at: 2s, for: 1s}
checks: [mutual-exclusion, told]
expect: {invalid: [mutual-exclusion]}
