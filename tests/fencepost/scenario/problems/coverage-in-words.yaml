time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
coverage: {leader_changes: many}
#! 3: coverage.leader_changes: found 'many'; expected a whole number from 0 to 1000000000
