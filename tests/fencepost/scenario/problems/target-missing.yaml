time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: pause, at: 1s, for: 1s}
#! 4: nemesis[0].target: found a pause without a target; expected one of one, minority, majority, all, leader, follower, or a list of nodes
