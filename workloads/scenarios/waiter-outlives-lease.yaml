# Clients queue for longer than their requested lease (etcd issue 11456), behind holders with much longer leases, some
# of which never release. A lease begins at the grant, so no client may receive a lock whose lease is already over.
name: waiter-outlives-lease
nodes: 3
seed: 39
time_limit: 24s
workload: {kind: mixed-leases, clients: 9, keys: 2, rate: 120/s, lease: 500ms, hold: 100ms..400ms, wait: 3s, overrun: 15%, timeout: 1s}
nemesis:
  - {fault: kill, target: leader, at: 8s, every: 9s, for: 1s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 80, expiries: 5, kills: 1}
expect: valid
