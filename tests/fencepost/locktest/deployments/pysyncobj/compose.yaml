# PySyncObj 0.3.17, installed into vendor/, on Debian 12 with python3 and curl. Replaying the recordings needs no image.
x-node: &node
  build:
    context: .
    args: {BASE: "${IMAGE_PREFIX:-locks}-base"}
  restart: unless-stopped
  healthcheck:
    test: [CMD, curl, -fs, "http://127.0.0.1:8080/status"]
    interval: 5s
    retries: 12
x-env: &env
  NODES: lock1,lock2,lock3
  LOCK_TTL: ${LOCK_TTL:-3}
  JOURNAL: ${JOURNAL:-yes}

services:
  lock1:
    <<: *node
    environment: {<<: *env, NODE: lock1}
    volumes: ["lock1:/data"]
    ports: ["127.0.0.1:8081:8080"]
  lock2:
    <<: *node
    environment: {<<: *env, NODE: lock2}
    volumes: ["lock2:/data"]
    ports: ["127.0.0.1:8082:8080"]
  lock3:
    <<: *node
    environment: {<<: *env, NODE: lock3}
    volumes: ["lock3:/data"]
    ports: ["127.0.0.1:8083:8080"]

volumes: {lock1: {}, lock2: {}, lock3: {}}
