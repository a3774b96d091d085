time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [fencing, resource]
#! 3: checks: found resource, which the workload kind mutex does not write to; expected the kind guarded-resource, or no `resource` in checks
