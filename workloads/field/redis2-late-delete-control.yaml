# Control for redis2-late-delete: redis-py 3.0.0, which uses a script.
name: redis2-late-delete-control
library: redis-setnx
version: "3.0.0"
time_limit: 14s
workload:
  kind: mutex
  clients: 3
  keys: 2
  rate: 10/s
  lease: 4s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 4000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k2, grant: before}
    - {at: 1s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: first}
    - {at: 1500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 8000, wait_ms: 6000}, grant: second}
    - {at: 2550ms, client: 0, do: release, key: k1, grant: first}
    - {at: 7s, client: 2, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: third}
    - {at: 9s, client: 2, do: release, key: k1, grant: third}
    - {at: 10s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: delay, cuts: [[client-0, n1]], delay: 1s, at: 2s, for: 7s}
checks: [mutual-exclusion]
