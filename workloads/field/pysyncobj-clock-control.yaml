# Control for pysyncobj-clock: the clocks agree.
name: pysyncobj-clock-control
library: pysyncobj
version: "0.3.17"
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first}
    - {at: 5s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: second}
    - {at: 7s, client: 1, do: release, key: k1, grant: second}
    - {at: 8s, client: 0, do: release, key: k1, grant: first}
checks: [mutual-exclusion]
