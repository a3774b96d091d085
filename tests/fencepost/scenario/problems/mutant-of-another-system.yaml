system: tests.fencepost.standin_system:Standin
mutant: every-node-grants
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 2: mutant: found a mutant of tests.fencepost.standin_system:Standin; expected the system lockd, the only one with mutants
