# etcd3gw's `with lock:` enters even if the lock was not acquired.
name: etcd3gw-with
library: etcd3gw:With
version: "2.8.0"
nodes: 1
time_limit: 5s
workload: {kind: mutex, clients: 3, keys: 1, rate: 50/s, lease: 4s, hold: 50ms..200ms}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
