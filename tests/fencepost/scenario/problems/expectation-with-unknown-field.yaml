time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
expect: {inwalid: [fencing]}
#! 3: expect.inwalid: found an unknown field; expected one of invalid, excused, tolerated (did you mean invalid?)
