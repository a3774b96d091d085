# A team's own file: three members without a shell, and mutual TLS for clients.
x-member: &member
  image: fencepost-test/etcd:scratch
  user: "1234"
  read_only: true
  restart: always
  volumes: ["./tls:/tls:ro", "./data:/data"]
  ports: ["127.0.0.1::2379"]
  environment:
    ETCD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
    ETCD_CERT_FILE: /tls/cert.pem
    ETCD_KEY_FILE: /tls/key.pem
    ETCD_TRUSTED_CA_FILE: /tls/cert.pem
    ETCD_CLIENT_CERT_AUTH: "true"
  working_dir: /data
services:
  a: {<<: *member, command: "--name a --advertise-client-urls https://a:2379 --initial-advertise-peer-urls http://a:2380"}
  b: {<<: *member, command: "--name b --advertise-client-urls https://b:2379 --initial-advertise-peer-urls http://b:2380"}
  c: {<<: *member, command: "--name c --advertise-client-urls https://c:2379 --initial-advertise-peer-urls http://c:2380"}
