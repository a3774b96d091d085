time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: one, shape: bridge, at: 1s, for: 1s}
#! 4: nemesis[0].shape: found shape for the fault kill; expected a target; only link faults take a shape or cuts
