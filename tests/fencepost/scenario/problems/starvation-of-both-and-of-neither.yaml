time_limit: 60s
nodes: 3
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: starve, target: one, cpu: 5%, memory: 64MiB, at: 1s, for: 1s}
  - {fault: starve, target: one, at: 1s, for: 1s}
  - {fault: starve, target: one, memory: 64, at: 1s, for: 1s}
  - {fault: starve, target: one, cpu: 0.1%, at: 1s, for: 1s}
  - {fault: starve, target: one, memory: 64KiB, at: 1s, for: 1s}
#! 5: nemesis[0].memory: found both cpu and memory; expected one of cpu, memory
#! 6: nemesis[1].fault: found none of cpu, memory; expected one of cpu, memory
#! 7: nemesis[2].memory: found '64'; expected bytes with a unit, such as 64MiB
#! 8: nemesis[3].cpu: found 0.001; expected from 0.01 to 1
#! 9: nemesis[4].memory: found 65536 bytes; expected at least 1MiB
