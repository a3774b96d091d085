# Control for tooz-file-failed-try: there is no failed attempt.
name: tooz-file-failed-try-control
library: tooz-files
version: "9.2.0"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: other}
    - {at: 2s, client: 1, do: release, key: k1, grant: other}
    - {at: 3s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: mine}
    - {at: 4s, client: 0, do: release, key: k1, grant: mine}
    - {at: 5s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: again}
    - {at: 6s, client: 0, do: release, key: k1, grant: again}
    - {at: 9s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 5000}, grant: next}
    - {at: 16s, client: 1, do: release, key: k1, grant: next}
checks: [mutual-exclusion, available]
