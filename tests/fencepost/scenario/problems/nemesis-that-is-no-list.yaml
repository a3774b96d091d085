time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis: kills
#! 3: nemesis: found 'kills'; expected a list of faults, or random
