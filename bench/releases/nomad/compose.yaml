x-node: &node
  image: release-nomad:${VERSION:-1.11.3}
  command: dash /start.sh
  environment: {CHECKPOINT_DISABLE: "1", SYNC_NODE_ID: "${SYNC_NODE_ID:-false}"}
  expose: [4646, 4647, 4648]
  networks: [locks]
services:
  nomad1: {<<: *node, hostname: nomad1, volumes: ["./start.sh:/start.sh:ro", "./server.hcl:/server.hcl:ro", "n1:/data"]}
  nomad2: {<<: *node, hostname: nomad2, volumes: ["./start.sh:/start.sh:ro", "./server.hcl:/server.hcl:ro", "n2:/data"]}
  nomad3: {<<: *node, hostname: nomad3, volumes: ["./start.sh:/start.sh:ro", "./server.hcl:/server.hcl:ro", "n3:/data"]}
networks: {locks: {internal: true}}
volumes: {n1: {}, n2: {}, n3: {}}
