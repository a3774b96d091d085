name: ""
time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
#! 1: name: found ''; expected a name: one line of at most 100 printable characters
