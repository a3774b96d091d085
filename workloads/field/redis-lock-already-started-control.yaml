# Control for redis-lock-already-started: the holder is not paused.
name: redis-lock-already-started-control
library: python-redis-lock:Kept
version: "4.0.1"
time_limit: 18s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 4s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: lost}
    - {at: 9s, client: 0, do: release, key: k1, grant: lost}
    - {at: 13s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: again}
    - {at: 14500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: other}
    - {at: 15s, client: 0, do: release, key: k1, grant: again}
    - {at: 15s, client: 1, do: release, key: k1, grant: other}
    - {at: 17s, client: 1, do: acquire, key: k2, value: {lease_ms: 4000, wait_ms: 0}, grant: end}
checks: [mutual-exclusion, available]
