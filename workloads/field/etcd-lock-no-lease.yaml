# A client calls etcd's Lock without a lease and assumes that it holds the lock for 70 s. etcd attaches a 60 s lease
# that is never renewed.
name: etcd-lock-no-lease
library: etcd-lock-service:NoLease
nodes: 1
time_limit: 75s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 70s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 5000}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 65000}, grant: second}
    - {at: 68s, client: 0, do: release, key: k1, grant: first}
    - {at: 69s, client: 1, do: release, key: k1, grant: second}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
