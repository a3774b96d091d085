# Control for tooz-zookeeper-session: the holder is not paused.
name: tooz-zookeeper-session-control
library: tooz-zookeeper
nodes: 1
version: "9.2.0"
time_limit: 24s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 12000}, grant: second}
    - {at: 16s, client: 0, do: lost, key: k1, grant: first}
    - {at: 19s, client: 1, do: release, key: k1, grant: second}
    - {at: 20s, client: 0, do: release, key: k1, grant: first}
checks: [mutual-exclusion, told]
