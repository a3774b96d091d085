x-node: &node
  image: localhost/fencepost-python
  command: [python3, /app/server.py]
  expose: ["8080"]
  volumes: ["./server.py:/app/server.py:ro", /data]
services:
  lock1: {<<: *node, environment: {NODE: lock1, PEERS: "lock2,lock3", BUG: "${BUG:-}"}}
  lock2: {<<: *node, environment: {NODE: lock2, PEERS: "lock1,lock3", BUG: "${BUG:-}"}}
  lock3: {<<: *node, environment: {NODE: lock3, PEERS: "lock1,lock2", BUG: "${BUG:-}"}}
