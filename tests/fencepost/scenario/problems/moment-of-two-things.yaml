time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: leader, when: {log: role, counter: grants}, at: 1s, for: 1s}
#! 4: nemesis[0].when: found neither or both of log and counter; expected log: a regular expression, or counter: a name
