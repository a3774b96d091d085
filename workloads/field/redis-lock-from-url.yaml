# python-redis-lock's documentation of `timeout`: "the maximum number of seconds to block". With a client of redis-py 8
# made by `from_url`, whose own time-out is 5 s, a waiter gets an exception then. There is no fault.
name: redis-lock-from-url
library: python-redis-lock-from-url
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
