system: tests.fencepost.standin_system:Standin
snapshot_every: 100
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 2: snapshot_every: found this field for tests.fencepost.standin_system:Standin, whose snapshot interval cannot be set; expected a system with a configurable snapshot interval, such as lockd (`fencepost docs systems`)
