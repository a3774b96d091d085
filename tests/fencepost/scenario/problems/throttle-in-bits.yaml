time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
nemesis:
  - {fault: throttle, target: one, rate: 20kbit, at: 1s, for: 1s}
#! 4: nemesis[0].rate: found '20kbit'; expected bytes a second, such as 20KB/s
