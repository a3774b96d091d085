# A python-redis-lock holder is killed, and its lock expires within 3 s. Expiry wakes no waiter, so one that waits for
# up to 18 s does not notice.
name: redis-lock-killed-holder
library: python-redis-lock
version: "4.0.1"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 3s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first}
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 18000}, grant: waiter}
    - {at: 4s, client: 0, do: release, key: k1, grant: first}
    - {at: 19s, client: 1, do: release, key: k1, grant: waiter}
nemesis:
  - {fault: client-kill, target: [client-0], at: 2s, for: 1s}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
