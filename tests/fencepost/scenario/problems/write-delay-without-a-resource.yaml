time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, write_delay: 5ms, hold: 50ms..500ms}
#! 2: workload.write_delay: found this field for the kind mutex; expected write_delay only for a kind that writes to the resource
