x-server: &server
  image: localhost/fencepost-python
  command: [python3, -u, /app/server.py]
  init: true
  expose: ["8080"]
  environment: {OWNER: shop-node-1.shop_default, SEPARATOR: "=", EPOCH: "2024-01-01T10:00:00"}
  volumes: ["./server.py:/app/server.py:ro", "./keys/node:/keys:ro", "/dev/null:/etc/debian_version"]
  depends_on:
    keys: {condition: service_completed_successfully}
  profiles: [cluster]

services:
  keys:
    image: localhost/fencepost-python
    command: [sh, -c, "mkdir -p /keys/node && printf 'written by the job' >/keys/node/id"]
    volumes: ["./keys:/keys"]
  node:
    <<: *server
    deploy: {replicas: 2}
  balancer:
    <<: *server
    restart: unless-stopped
  watcher:
    image: localhost/fencepost-python
    command: [python3, -u, /app/watch.py]
    init: true
    volumes: ["./watch.py:/app/watch.py:ro"]
  setup:
    image: localhost/fencepost-python
    command: [python3, -V]
    depends_on: [node]
    profiles: [cluster]
