time_limit: 7s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis: random
#! 3: nemesis: found random in a run of 7s, in which no fault fits; expected a time limit of at least 8s, or a list of faults
