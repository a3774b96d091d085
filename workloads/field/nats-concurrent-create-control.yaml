# The same contention on one server: one create succeeds.
name: nats-concurrent-create-control
library: nats-kv
version: "2.17.0"
nodes: 1
seed: 1
time_limit: 10s
workload: {kind: mutex, clients: 6, keys: 1, rate: 300/s, lease: 4s, hold: 20ms..40ms}
checks: [mutual-exclusion]
