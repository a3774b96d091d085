time_limit: 60s
workload: {kind: mutex, clients: 4
nodes: 5
#! 3: found a syntax error: while parsing a flow mapping: expected ',' or '}', but got ':'; expected valid YAML
