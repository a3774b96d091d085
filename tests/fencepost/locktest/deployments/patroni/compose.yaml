# Patroni 3.0 with its default timeouts. The images are Debian 12 with patroni, python3-etcd and postgresql-15,
# etcd-server, or haproxy, and curl. Replaying the recording needs none of them.
x-etcd: &etcd
  image: ${IMAGE_PREFIX:-locks}-etcd
  restart: unless-stopped
  environment:
    ETCD_DATA_DIR: /data/etcd
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  healthcheck:
    test: [CMD, curl, -fs, "http://127.0.0.1:2379/health"]
    interval: 5s
    retries: 12
x-pg: &pg
  image: ${IMAGE_PREFIX:-locks}-patroni
  entrypoint: [/etc/locks/entrypoint.sh]
  restart: unless-stopped
  environment: {SYNC: "${SYNC:-false}"}
  depends_on:
    etcd1: {condition: service_healthy}
  healthcheck:
    test: [CMD, curl, -fs, "http://127.0.0.1:8008/health"]
    interval: 5s
    retries: 30

services:
  etcd1:
    <<: *etcd
    command: etcd --name etcd1 --initial-advertise-peer-urls http://etcd1:2380 --advertise-client-urls http://etcd1:2379
    volumes: ["etcd1:/data"]
  etcd2:
    <<: *etcd
    command: etcd --name etcd2 --initial-advertise-peer-urls http://etcd2:2380 --advertise-client-urls http://etcd2:2379
    volumes: ["etcd2:/data"]
  etcd3:
    <<: *etcd
    command: etcd --name etcd3 --initial-advertise-peer-urls http://etcd3:2380 --advertise-client-urls http://etcd3:2379
    volumes: ["etcd3:/data"]
  pg1:
    <<: *pg
    hostname: pg1
    volumes:
      - pg1:/var/lib/postgresql
      - ./patroni.yml:/etc/locks/patroni.yml:ro
      - ./schema.sh:/etc/locks/schema.sh:ro
      - ./entrypoint.sh:/etc/locks/entrypoint.sh:ro
  pg2:
    <<: *pg
    hostname: pg2
    volumes:
      - pg2:/var/lib/postgresql
      - ./patroni.yml:/etc/locks/patroni.yml:ro
      - ./schema.sh:/etc/locks/schema.sh:ro
      - ./entrypoint.sh:/etc/locks/entrypoint.sh:ro
  pg3:
    <<: *pg
    hostname: pg3
    volumes:
      - pg3:/var/lib/postgresql
      - ./patroni.yml:/etc/locks/patroni.yml:ro
      - ./schema.sh:/etc/locks/schema.sh:ro
      - ./entrypoint.sh:/etc/locks/entrypoint.sh:ro
  haproxy:
    image: ${IMAGE_PREFIX:-locks}-haproxy
    command: haproxy -db -f /etc/locks/haproxy.cfg
    restart: unless-stopped
    ports: ["127.0.0.1:5000:5000"]
    volumes: ["./haproxy.cfg:/etc/locks/haproxy.cfg:ro"]
    depends_on: [pg1, pg2, pg3]

volumes: {etcd1: {}, etcd2: {}, etcd3: {}, pg1: {}, pg2: {}, pg3: {}}
