system: tests.cluster.twoports:TwoPorts
time_limit: 60s
nodes: 3
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: partition, shape: one, port: admin, at: 1s, for: 1s}
  - {fault: kill, target: one, port: peer, at: 1s, for: 1s}
#! 6: nemesis[0].port: found 'admin'; expected one of main, peer
#! 7: nemesis[1].port: found this field for the fault kill; expected only stagger, in addition to fault, target, shape, cuts, at, every, for, when, id, after, until, step
