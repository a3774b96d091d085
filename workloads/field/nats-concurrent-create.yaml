# Clients create a free key at the same moment on three servers of Debian 12's release, and more than one succeeds.
name: nats-concurrent-create
library: nats-kv
version: "2.17.0"
nodes: 3
seed: 1
time_limit: 10s
workload: {kind: mutex, clients: 6, keys: 1, rate: 300/s, lease: 4s, hold: 20ms..40ms}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
