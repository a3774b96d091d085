time_limit: 60s
workload: {kind: mutexes, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 2: workload.kind: found 'mutexes'; expected one of mutex, guarded-resource, ghost, late-ghost, waiters, retries, holder-queries, worker, several-locks, read-write, mixed-leases, steady (did you mean mutex?)
