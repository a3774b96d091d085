time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: client-pause, target: [client-4], at: 1s, for: 1s}
#! 4: nemesis[0].target: found no client client-4; expected a list of clients (client-0 to client-3)
