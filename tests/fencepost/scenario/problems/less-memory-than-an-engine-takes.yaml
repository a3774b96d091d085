name: starving
place: docker
time_limit: 10s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 1s, hold: 5ms..40ms, timeout: 1s}
nemesis:
  - {fault: starve, target: one, memory: 6MiB, at: 1s, for: 1s}
  - {fault: starve, target: one, memory: 1MiB, at: 3s, for: 1s}
#! 7: nemesis[1].memory: found 1048576 bytes at the place docker; expected at least 6MiB, the container engine's minimum
