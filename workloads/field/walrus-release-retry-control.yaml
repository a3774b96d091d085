# Control for walrus-release-retry: the server is not paused.
name: walrus-release-retry-control
library: walrus
version: "0.9.8"
time_limit: 21s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 200ms, client: 0, do: release, key: k1, grant: before}
    - {at: 400ms, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: again}
    - {at: 3s, client: 0, do: release, key: k1, grant: again}
checks: [mutual-exclusion, answers]
