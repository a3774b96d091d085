# lockd as any team's service would be tested: Fencepost gets no status, no leader and no log of applied entries.
x-node: &node
  image: ${LOCKD_IMAGE:?an image that bench.clusters builds}
  environment: {LOCKD_SNAPSHOT_EVERY: "50"}
  volumes: [/data]
services:
  lock1: {<<: *node, command: --id lock1 --peer lock2=lock2:7000 --peer lock3=lock3:7000}
  lock2: {<<: *node, command: --id lock2 --peer lock1=lock1:7000 --peer lock3=lock3:7000}
  lock3: {<<: *node, command: --id lock3 --peer lock1=lock1:7000 --peer lock2=lock2:7000}
