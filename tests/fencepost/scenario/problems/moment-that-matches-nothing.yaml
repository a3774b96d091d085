time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: leader, when: {log: "("}, at: 1s, for: 1s}
#! 4: nemesis[0].when: found '(' (missing ), unterminated subpattern at position 0); expected a regular expression
