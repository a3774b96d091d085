# A pysyncobj holder renews its lock continuously. A client whose clock is 6 s ahead acquires it too.
name: pysyncobj-clock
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
nemesis:
  - {fault: client-clock, target: [client-1], jump: +6s, at: 2s, for: 8s}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
