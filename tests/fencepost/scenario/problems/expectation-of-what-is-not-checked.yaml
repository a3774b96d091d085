time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [linearizable]
expect: {invalid: [fencing]}
#! 4: expect.invalid[0]: found fencing; expected a check that the scenario has: one of linearizable
