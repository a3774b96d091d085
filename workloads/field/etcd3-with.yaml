# python-etcd3's `with lock:` enters after 10 s even if the lock was not acquired.
name: etcd3-with
library: etcd3:With
nodes: 1
version: "0.12.0"
time_limit: 40s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 10000}, grant: second}
    - {at: 14s, client: 0, do: release, key: k1, grant: first}
    - {at: 15s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
