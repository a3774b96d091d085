time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [linearizable, leases]
expect: {excused: [linearizable, leases, mutual-exclusion]}
#! 4: expect.excused[0]: found linearizable, which has no assumption that a fault can break; expected some of mutual-exclusion, permits, read-write, leases
#! 4: expect.excused[2]: found mutual-exclusion; expected a check that the scenario has: one of leases
