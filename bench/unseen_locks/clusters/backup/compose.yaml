x-node: &node
  image: localhost/fencepost-python
  command: [python3, /app/server.py]
  expose: ["7000"]
  volumes: ["./server.py:/app/server.py:ro", /data]
services:
  alpha: {<<: *node, environment: {NODE: alpha, PEERS: "beta,gamma", BUG: "${BUG:-}"}}
  beta: {<<: *node, environment: {NODE: beta, PEERS: "alpha,gamma", BUG: "${BUG:-}"}}
  gamma: {<<: *node, environment: {NODE: gamma, PEERS: "alpha,beta", BUG: "${BUG:-}"}}
