time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis: &self
  - {fault: kill, target: *self, at: 1s, for: 1s}
#! 4: nemesis[0].target[0]: found a mapping; expected the name of a node
