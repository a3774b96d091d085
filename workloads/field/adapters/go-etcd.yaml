# etcd's concurrency.Mutex. Debian: golang-go golang-etcd-server-dev
server: etcd
sources: [programs/etcd.go]
build: GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 go build -o "$BUILD/client" programs/etcd.go
command: exec "$BUILD/client"
version: dpkg-query -W -f '${source:Upstream-Version}' golang-etcd-server-dev | cut -d+ -f1
calls: [held, token]
promises: {lease: session, survives: [restart, failover, minority]}
unpromised: [answers]
