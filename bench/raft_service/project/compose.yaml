x-node: &node
  image: fencepost-bench/raft-service
  expose: ["8080"]
  restart: unless-stopped
x-environment: &environment
  PEERS: lock1,lock2,lock3
  SNAPSHOT_ENTRIES: ${SNAPSHOT_ENTRIES:-256}
  BUG: ${BUG:-}
  COMMIT: ${COMMIT:-}  # stands for a change that has no effect
  RECORDER: ${RECORDER:-}  # tells the benchmark which containers are its own

services:
  lock1: {<<: *node, environment: {<<: *environment, NODE: lock1}, volumes: ["data1:/data"]}
  lock2: {<<: *node, environment: {<<: *environment, NODE: lock2}, volumes: ["data2:/data"]}
  lock3: {<<: *node, environment: {<<: *environment, NODE: lock3}, volumes: ["data3:/data"]}

volumes: {data1: {}, data2: {}, data3: {}}
