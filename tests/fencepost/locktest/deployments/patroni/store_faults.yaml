# Link, disk and clock faults of Patroni's etcd. With SYNC=true, no lease may be lost.
name: patroni-store-faults
library: patroni_lease
time_limit: 150s
ready_timeout: 180s
workload: {kind: mutex, clients: 4, keys: 2, rate: 10/s, lease: 5s, hold: 100ms..1s, keepers: 5}
assumptions: {recovery: 90s}
nemesis:
  - {fault: delay, target: [etcd1, etcd2, etcd3], delay: 200ms, at: 5s, for: 12s}
  - {fault: reset, target: [etcd1, etcd2, etcd3], at: 18s, for: 12s}
  - {fault: clock, target: [etcd1, etcd2, etcd3], jump: +60s, at: 32s, for: 12s}
  - {fault: disk-stall, target: [etcd1, etcd2, etcd3], at: 46s, for: 12s}
  - {fault: stall, cuts: [[leader, etcd1], [leader, etcd2], [leader, etcd3]], at: 62s, for: 45s}
  - {fault: power-cut, target: [etcd1, etcd2, etcd3], at: 130s, for: 5s}
