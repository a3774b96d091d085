time_limit: 60s
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
coverage: {nodes_with_clients: 5}
#! 3: coverage.nodes_with_clients: found 5; expected at most 4, the maximum for 4 clients on 5 nodes
