time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
[a, b]: 1
#! 3: a list: found an unknown field; expected one of {fields}
