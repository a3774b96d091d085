x-node: &node
  image: release-zookeeper:${VERSION:-bookworm}
  entrypoint: [sh, /start.sh]
  expose: [2181]
services:
  z1: {<<: *node, command: "1", volumes: ["./start.sh:/start.sh:ro", "./zoo.cfg:/zoo.cfg:ro", "z1:/data"]}
  z2: {<<: *node, command: "2", volumes: ["./start.sh:/start.sh:ro", "./zoo.cfg:/zoo.cfg:ro", "z2:/data"]}
  z3: {<<: *node, command: "3", volumes: ["./start.sh:/start.sh:ro", "./zoo.cfg:/zoo.cfg:ro", "z3:/data"]}
  z4: {<<: *node, command: "4", volumes: ["./start.sh:/start.sh:ro", "./zoo.cfg:/zoo.cfg:ro", "z4:/data"]}
  z5: {<<: *node, command: "5", volumes: ["./start.sh:/start.sh:ro", "./zoo.cfg:/zoo.cfg:ro", "z5:/data"]}
volumes: {z1: {}, z2: {}, z3: {}, z4: {}, z5: {}}
