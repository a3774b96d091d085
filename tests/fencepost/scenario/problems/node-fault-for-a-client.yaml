time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: kill, target: client-0, at: 1s, for: 1s}
#! 4: nemesis[0].target: found 'client-0'; expected one of one, minority, majority, all, leader, follower, or a list of nodes; for a client, use the fault client-kill
