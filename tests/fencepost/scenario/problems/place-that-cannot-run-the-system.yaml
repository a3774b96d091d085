place: sim
system: tests.fencepost.standin_system:Standin
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: place: found sim for the system tests.fencepost.standin_system:Standin: it simulates only lockd and its mutants; expected another place, such as local
