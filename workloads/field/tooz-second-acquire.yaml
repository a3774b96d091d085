# A tooz holder on etcd tries its own lock again and is refused. Heartbeats then renew that attempt's lease instead, and
# another client acquires the lock.
name: tooz-second-acquire
library: tooz-etcd
version: "9.2.0"
nodes: 1
time_limit: 14s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: once-more}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 6000}, grant: other}
    - {at: 11s, client: 1, do: release, key: k1, grant: other}
    - {at: 11s, client: 0, do: release, key: k1, grant: held}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
