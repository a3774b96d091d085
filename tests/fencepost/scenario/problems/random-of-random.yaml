time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: random, kinds: [random], every: 5s, for: 1s}
#! 4: nemesis[0].kinds: found 'random'; expected some of {drawn}
