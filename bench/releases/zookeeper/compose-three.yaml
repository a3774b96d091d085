x-node: &node
  image: release-zookeeper:${VERSION:-bookworm}
  entrypoint: [sh, /start.sh]
  environment: {SYNC_SNAPSHOTS: "${SYNC_SNAPSHOTS:-false}"}
  expose: [2181]
services:
  z1: {<<: *node, command: "1", volumes: ["./start.sh:/start.sh:ro", "./three.cfg:/zoo.cfg:ro", "z1:/data"]}
  z2: {<<: *node, command: "2", volumes: ["./start.sh:/start.sh:ro", "./three.cfg:/zoo.cfg:ro", "z2:/data"]}
  z3: {<<: *node, command: "3", volumes: ["./start.sh:/start.sh:ro", "./three.cfg:/zoo.cfg:ro", "z3:/data"]}
volumes: {z1: {}, z2: {}, z3: {}}
