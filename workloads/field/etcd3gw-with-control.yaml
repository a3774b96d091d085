# Control for etcd3gw-with: the client calls `acquire` and checks its result.
name: etcd3gw-with-control
library: etcd3gw
version: "2.8.0"
nodes: 1
time_limit: 5s
workload: {kind: mutex, clients: 3, keys: 1, rate: 50/s, lease: 4s, hold: 50ms..200ms}
checks: [mutual-exclusion]
