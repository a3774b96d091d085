time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: delay, cuts: [[client-0, n1]], delay: 1s, at: 5s, for: 1s}
#! 4: nemesis[0].cuts: found a link of client-0; expected links between nodes: only the clients of a `library`, at local or docker, have their own links
