time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [linearizable, beliefs]
coverage: {operations: 1}
expect: {invalid: [beliefs, linearizable, coverage]}
#! 5: expect.invalid[0]: found beliefs, which is never violated; expected some of linearizable, mutual-exclusion, permits, read-write, fencing, resource, leases, ghosts, agreement, recovery, crashes, progress, order, available, told, answers, timely, errors, protects, asserted, logs, alone
#! 5: expect.invalid[2]: found coverage, which is never violated; expected some of linearizable, mutual-exclusion, permits, read-write, fencing, resource, leases, ghosts, agreement, recovery, crashes, progress, order, available, told, answers, timely, errors, protects, asserted, logs, alone
