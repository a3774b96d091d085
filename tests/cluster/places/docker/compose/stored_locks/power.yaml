library: client
time_limit: 40s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 1/s
  lease: 35s
  hold: 0s
  steps:
    - {id: own, client: 0, do: acquire, key: k1, value: {lease_ms: 35000, wait_ms: 0}, grant: a}
    - {after: power.healed, client: 1, do: acquire, key: k1, value: {lease_ms: 35000, wait_ms: 0}, retry: 3s}
nemesis:
  - {id: power, fault: power-cut, target: all, after: own, for: 1s}
checks: [mutual-exclusion]
coverage: {operations: 2, faults: 1}
