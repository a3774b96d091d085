# A planted bug in which every node believes that it leads (AtlasDB issue 1955): two holders within seconds, without any
# fault. It shows that the testbed detects a violation. Several keys make the nodes' token counters drift apart; with
# one key they would stay in step, and the second holder would appear as a duplicate token.
name: every-node-grants
mutant: every-node-grants
nodes: 3
seed: 4
time_limit: 8s
workload: {kind: mutex, clients: 6, keys: 4, rate: 100/s, lease: 2s, hold: 20ms..200ms, timeout: 1s}
checks: [linearizable, mutual-exclusion, fencing]
coverage: {operations: 100}
expect: {invalid: [linearizable, mutual-exclusion, fencing]}
