x-node: &node
  image: release-nats-server:${VERSION:-2.12.1}
  command: nats-server -c /nats.conf
  expose: [4222]
services:
  n1: {<<: *node, environment: {NAME: n1, SYNC: "${SYNC:-always}"}, volumes: ["./nats.conf:/nats.conf:ro", "n1:/data"]}
  n2: {<<: *node, environment: {NAME: n2, SYNC: "${SYNC:-always}"}, volumes: ["./nats.conf:/nats.conf:ro", "n2:/data"]}
  n3: {<<: *node, environment: {NAME: n3, SYNC: "${SYNC:-always}"}, volumes: ["./nats.conf:/nats.conf:ro", "n3:/data"]}
  setup:
    image: release-base
    command: /usr/bin/python3 /bucket_lock.py n1
    volumes: ["./bucket_lock.py:/bucket_lock.py:ro"]
    depends_on: [n1, n2, n3]
volumes: {n1: {}, n2: {}, n3: {}}
