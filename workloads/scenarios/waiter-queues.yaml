# Long queues on two keys, with short and long leases, waiters that time out just as the lock is released, and waiters
# that die in the queue (etcd issue 11456, atomix issue 500). A lease starts at the grant, never during the wait, and a
# dead waiter must not block the others.
name: waiter-queues
nodes: 3
seed: 14
time_limit: 20s
workload: {kind: waiters, clients: 10, keys: 2, rate: 100/s, lease: 600ms, hold: 20ms..200ms, wait: 400ms, overrun: 10%, timeout: 1s}
nemesis:
  - {fault: client-partition, target: one, at: 4s, every: 7s, for: 2s}
checks: [linearizable, mutual-exclusion, fencing, leases, ghosts, recovery, beliefs]
coverage: {operations: 150, expiries: 5}
expect: valid
