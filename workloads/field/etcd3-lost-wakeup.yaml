# A python-etcd3 waiter's watch is delayed until the lock has been released. The watch has no start revision, so the
# waiter misses the release and sleeps until its timeout.
name: etcd3-lost-wakeup
library: etcd3
nodes: 1
version: "0.12.0"
time_limit: 40s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 20s
  hold: 10ms
  steps:
    - {id: warm, client: 0, do: acquire, key: k2, value: {lease_ms: 20000, wait_ms: 0}, grant: warm}
    - {id: connected, after: warm, client: 0, do: release, key: k2, grant: warm}
    - {id: held, after: connected, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {id: wait, after: held, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 18000}, grant: second}
    - {id: freed, after: late, client: 1, do: release, key: k1, grant: first}
    - {after: wait, client: 0, do: release, key: k1, grant: second}
nemesis:
  - {id: late, fault: hold-request, target: client-0, step: wait, request: Watch/Watch, until: freed, for: 10s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
