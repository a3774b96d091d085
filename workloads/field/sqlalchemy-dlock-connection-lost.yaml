# PostgreSQL restarts, which ends its locks. Another client acquires the lock, and sqlalchemy-dlock's `locked` stays
# True for the first.
name: sqlalchemy-dlock-connection-lost
library: sqlalchemy-dlock
version: "0.9.0"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 13s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: lost}
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: next}
    - {at: 15s, client: 0, do: lost, key: k1, grant: lost}
    - {at: 18s, client: 1, do: release, key: k1, grant: next}
    - {at: 19s, client: 0, do: release, key: k1, grant: lost}
nemesis:
  - {fault: kill, target: [n1], at: 1s, for: 1s}
checks: [told]
expect: {invalid: [told]}
