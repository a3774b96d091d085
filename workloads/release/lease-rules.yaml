# Leases that run out, are released late or last for hours, on keys with similar names and over shared connections.
name: lease-rules
nodes: 3
seed: 1
time_limit: 12s
assumptions: {late: 5s}
workload: {kind: mutex, clients: 12, keys: 8, rate: 120/s, lease: 1900ms, hold: 5ms..80ms, wait: 300ms, overrun: 4%, reads: 20%, timeout: 1s, names: alike, left: 2, shared: 4, rules: true}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 200, expiries: 3}
expect: valid
