# Control for symfony-300s: the store's initialTtl equals the lease.
name: symfony-300s-control
library: symfony:initial_ttl
time_limit: 28s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: warm}
    - {at: 0.5s, client: 0, do: release, key: k1, grant: warm}
    - {at: 3s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: killed}
    - {at: 15s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 10000}, grant: next}
    - {at: 16s, client: 1, do: release, key: k1, grant: next}
nemesis:
  - {fault: pause, target: one, at: 2s, for: 4s}
  - {fault: client-kill, target: [client-0], at: 4500ms, for: 1s}
checks: [available]
