time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
coverage: {leader_change: 2}
#! 3: coverage.leader_change: found an unknown field; expected one of {coverage} (did you mean leader_changes?)
