# Control for walrus-short-ttl: a `ttl` of 1 s.
name: walrus-short-ttl-control
library: walrus:Blocking
version: "0.9.8"
time_limit: 15s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: left}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 1000, wait_ms: 12000}, grant: waits}
    - {at: 2s, client: 1, do: release, key: k1, grant: waits}
checks: [mutual-exclusion, available]
