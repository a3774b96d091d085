# With one of three servers down, redlock-py's `lock` raises and leaves its keys on the other two until they expire.
name: redlock-py-one-server-down
library: redlock-py
nodes: 3
version: "1.0.8"
time_limit: 26s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 25s
  hold: 10ms..50ms
  steps:
    - {at: 2s, client: 0, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 0}, grant: first}
    - {at: 7s, client: 0, do: release, key: k1, grant: first}
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 25000, wait_ms: 6000}, grant: second}
    - {at: 21s, client: 1, do: release, key: k1, grant: second}
nemesis:
  - {fault: kill, target: [n3], at: 1s, for: 9s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
