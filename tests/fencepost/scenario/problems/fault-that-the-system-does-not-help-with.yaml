system: tests.fencepost.standin_system:Standin
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: disk-full, target: one, at: 1s, for: 1s}
  - {fault: random, kinds: [transfer], every: 5s, for: 1s}
#! 5: nemesis[0].fault: found disk-full, which needs a system with the feature disk; expected another fault, or a system with that feature (`fencepost docs systems`)
#! 6: nemesis[1].kinds: found transfer, which needs a system with the feature transfer; expected another fault, or a system with that feature (`fencepost docs systems`)
