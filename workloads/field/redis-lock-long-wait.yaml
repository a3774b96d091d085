# A python-redis-lock client waits for up to 10 s. redis-py 8 retries the BLPOP after every 5 s socket timeout, so there
# is no answer after 20 s.
name: redis-lock-long-wait
library: python-redis-lock
version: "4.0.1"
time_limit: 40s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 30s
  hold: 10ms..50ms
  timeout: 10s
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 30000, wait_ms: 0}, grant: before}
    - {at: 1s, client: 1, do: release, key: k2, grant: before}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 30000, wait_ms: 10000}, grant: late}
    - {at: 30s, client: 0, do: release, key: k1, grant: held}
checks: [mutual-exclusion, timely]
expect: {invalid: [timely]}
