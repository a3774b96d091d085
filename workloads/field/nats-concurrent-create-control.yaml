# The same contention on a later server: one create succeeds.
name: nats-concurrent-create-control
library: nats-kv
version: {library: "2.17.0", server: "2.15.1"}
nodes: 3
seed: 1
time_limit: 10s
workload: {kind: mutex, clients: 6, keys: 1, rate: 300/s, lease: 4s, hold: 20ms..40ms}
checks: [mutual-exclusion]
