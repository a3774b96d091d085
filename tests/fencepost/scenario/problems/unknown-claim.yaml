time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [linearisable]
#! 3: checks[0]: found 'linearisable'; expected one of {claims} (did you mean linearizable?)
