# celery-redbeat truncates its lock timeout to whole seconds at each tick. A 2.99 s lock ends after 2 s, and a second
# scheduler acquires it.
name: redbeat-fraction
library: redbeat
version: "2.4.2"
time_limit: 11s
workload:
  kind: mutex
  clients: 2
  keys: 3
  rate: 10/s
  lease: 2990ms
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 2990, wait_ms: 0}, grant: before0}
    - {at: 0s, client: 1, do: acquire, key: k3, value: {lease_ms: 2990, wait_ms: 0}, grant: before1}
    - {at: 1s, client: 0, do: release, key: k2, grant: before0}
    - {at: 1s, client: 1, do: release, key: k3, grant: before1}
    - {at: 4s, client: 0, do: acquire, key: k1, value: {lease_ms: 2990, wait_ms: 0}, grant: first}
    - {at: 5400ms, client: 1, do: acquire, key: k1, value: {lease_ms: 2990, wait_ms: 5000}, grant: second}
    - {at: 8s, client: 1, do: release, key: k1, grant: second}
    - {at: 9s, client: 0, do: release, key: k1, grant: first}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
