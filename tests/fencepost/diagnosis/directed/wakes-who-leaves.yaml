# The leader is paused while the lease and the first waiter's time limit both end.
place: sim
simulation: {election: 1s}
workload:
  steps:
    - {client: 0, do: acquire, lease: 1s}
    - {client: 1, at: 50ms, do: acquire, lease: 100ms, wait: 1s}
    - {client: 2, at: 100ms, do: acquire, wait: 5s, expect: granted}
nemesis:
  - {fault: pause, target: leader, at: 700ms, for: 500ms}
