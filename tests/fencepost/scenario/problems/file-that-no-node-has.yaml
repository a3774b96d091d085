time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: disk-flip, file: "*.db", target: one, at: 1s, for: 1s}
  - {fault: disk-truncate, file: "lo?", target: one, at: 3s, for: 1s}
  - {fault: disk-truncate, file: /var/lib/lockd/log, target: one, at: 6s, for: 1s}
#! 4: nemesis[0].file: found '*.db', which matches none of a node's files; expected a name or a pattern that fits one of log
#! 6: nemesis[2].file: found '/var/lib/lockd/log', which matches none of a node's files; expected a name or a pattern that fits one of log
