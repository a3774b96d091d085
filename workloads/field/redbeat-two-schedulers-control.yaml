# Control for redbeat-two-schedulers: celery-redbeat 2.1.0, whose scheduler stops.
name: redbeat-two-schedulers-control
library: redbeat
version: "2.1.0"
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 12s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, grant: first}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 5000}, grant: second}
    - {at: 9s, client: 1, do: release, key: k1, grant: second}
    - {at: 9s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: lose-reply, target: one, at: 3s, for: 3s}
checks: [mutual-exclusion]
