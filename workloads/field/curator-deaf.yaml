# A Curator holder without a connection listener is paused beyond its session timeout. `isOwnedByCurrentThread` stays
# true while another client holds the lock.
name: curator-deaf
library: curator:no_listener
nodes: 1
time_limit: 24s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 4s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: first}
    - {at: 13s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 3000}, grant: second}
    - {at: 18s, client: 0, do: lost, key: k1, grant: first}
    - {at: 20s, client: 1, do: release, key: k1, grant: second}
    - {at: 21s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: client-pause, target: [client-0], at: 3s, for: 8s}
checks: [told]
expect: {invalid: [told]}
