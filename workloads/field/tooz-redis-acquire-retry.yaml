# The reply to an acquire is lost. redis-py retries the command, which is refused by the key that the first attempt set.
name: tooz-redis-acquire-retry
library: tooz-redis
version: "9.2.0"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 12s
  hold: 10ms
  steps:
    - {client: 1, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, grant: first}
    - {id: used, client: 1, do: release, key: k1, grant: first}
    - {id: asks, after: used, client: 0, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, grant: a}
    - {id: done, client: 0, do: release, key: k1, grant: a}
    - {after: done, client: 1, do: acquire, key: k1, value: {lease_ms: 12000, wait_ms: 0}, retry: 8s, grant: b}
    - {client: 1, do: release, key: k1, grant: b}
nemesis:
  - {fault: drop-reply, target: client-0, step: asks, request: SET}
checks: [available]
expect: {invalid: [available]}
