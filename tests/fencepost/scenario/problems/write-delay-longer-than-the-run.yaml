time_limit: 60s
workload: {kind: guarded-resource, clients: 4, keys: 3, rate: 200/s, lease: 2s, write_delay: 0s..2m, hold: 50ms..500ms}
#! 2: workload.write_delay: found writes that take up to 120s in a run of 60s; expected less than the time limit
