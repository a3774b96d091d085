# One thread holds a tooz lock on etcd, and another waits with the same object. Heartbeats then renew the waiter's lease
# instead, and another process acquires the lock.
name: tooz-etcd-threads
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
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 2000}, grant: second, thread: 1}
    - {at: 3s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 6000}, grant: other}
    - {at: 11s, client: 1, do: release, key: k1, grant: other}
    - {at: 11s, client: 0, do: release, key: k1, grant: first}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
