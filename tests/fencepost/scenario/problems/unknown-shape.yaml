time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: partition, shape: majority-ring, at: 1s, for: 1s}
#! 4: nemesis[0].shape: found 'majority-ring'; expected one of one, majority-minority, majorities-ring, bridge, isolated-leader, one-way (did you mean majorities-ring?)
