name: ""
nodes: 3
time_limit: 60s
workload: {kind: mutex, clients: 0, keys: 3, rate: 200/s, lease: 2m, hold: 50ms..500ms}
nemesis:
  - {fault: partition, shape: bridge, at: 1s, for: 1s}
  - {fault: kill, target: leder, at: 1s, for: 1s}
  - {fault: pause, target: one, every: 1s, for: 90s}
checks: [fencing]
expect: {invalid: [linearizable]}
#! 1: name: found ''; expected a name: one line of at most 100 printable characters
#! 4: workload.clients: found '0'; expected a whole number from 1 to 10000
#! 4: workload.lease: found a lease of 120s in a run of 60s; expected less than the time limit
#! 6: nemesis[0].shape: found bridge with 3 nodes; expected at least 5 nodes (two groups of two or more and one node that sees both)
#! 7: nemesis[1].target: found 'leder'; expected one of one, minority, majority, all, leader, follower (did you mean leader?), or a list of nodes
#! 8: nemesis[2].every: found every 1s for 90s; expected a period that is longer than the fault lasts
#! 8: nemesis[2].every: found from 1s to 91s; expected a fault that ends within the time limit, 60s
#! 10: expect.invalid[0]: found linearizable; expected a check that the scenario has: one of fencing
