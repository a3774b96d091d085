library: etcd-lock
compose: compose.yaml
tls: {ca: tls/cert.pem, cert: tls/cert.pem, key: tls/key.pem}
time_limit: 30s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 5s, hold: 100ms..400ms}
nemesis:
  - {fault: clock, clock: wall, target: one, jump: +1h, at: 2s, for: 2s}
  - {fault: delay, target: one, delay: 50ms, at: 5s, for: 2s}
  - {fault: partition, shape: isolated-leader, at: 9s, for: 4s}
  - {fault: kill, target: leader, at: 17s, for: 2s}
  - {fault: pause, target: one, at: 24s, for: 2s}
