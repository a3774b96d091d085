library: redis-py
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: delay, cuts: [[client-0, n1]], delay: 1s, at: 5s, for: 1s}
  - {fault: lose-reply, target: one, at: 9s, for: 1s}
#! 5: nemesis[0].cuts: found a client's link together with lose-reply; expected one of them: each needs its own route for the clients
