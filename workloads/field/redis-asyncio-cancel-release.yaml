# In redis-py 7.1.1, an asynchronous release that is cancelled during an outage cannot be repeated, and the lock stays
# forever.
name: redis-asyncio-cancel-release
library: redis-asyncio:Impatient
version: "7.1.1"
time_limit: 16s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: held}
    - {at: 2s, client: 0, do: release, key: k1, grant: held}
    - {at: 5s, client: 0, do: release, key: k1, grant: held}
    - {at: 8s, client: 1, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 5000}, grant: other}
    - {at: 14s, client: 1, do: release, key: k1, grant: other}
nemesis:
  - {fault: kill, target: [n1], at: 1500ms, for: 2s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
