# Debian: etcd-client
server: etcd
wrap: etcdctl --endpoints $LOCK_SERVERS lock --ttl {lease_s} {key}
token: ETCD_LOCK_REV
version: etcdctl version
promises: {lease: session, survives: [restart, failover, minority]}
