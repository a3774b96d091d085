# A python-redis-lock client waits for up to 12 s. With a redis-py 8 client from `from_url`, the 5 s socket timeout
# raises first.
name: redis-lock-from-url
library: python-redis-lock:FromUrl
version: "4.0.1"
time_limit: 24s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 20s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 0}, grant: first}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 20000, wait_ms: 0}, grant: before}
    - {at: 700ms, client: 1, do: release, key: k2, grant: before}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 20000, wait_ms: 12000}, grant: second}
    - {at: 10s, client: 0, do: release, key: k1, grant: first}
    - {at: 14s, client: 1, do: release, key: k1, grant: second}
checks: [timely]
expect: {invalid: [timely]}
