# Control for celery-singleton-killed-worker: the worker finishes its task.
name: celery-singleton-killed-worker-control
library: celery-singleton
version: "0.3.1"
time_limit: 12s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 2s, client: 0, do: release, key: k1, grant: first}
    - {at: 5s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: second}
    - {at: 8s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion, available]
