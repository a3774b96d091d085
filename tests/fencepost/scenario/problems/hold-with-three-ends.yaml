time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 1ms..2ms..3ms}
#! 2: workload.hold: found '1ms..2ms..3ms'; expected a duration in whole milliseconds, such as 50ms, or a range, such as 50ms..500ms
