# Redis with default persistence is killed and restarted. It loses portalocker's counter, so fencing tokens start again
# at 1.
name: portalocker-fence-after-restart
library: portalocker
system: redis_by_default:Plain
nodes: 1
version: "4.5.0"
time_limit: 12s
workload:
  kind: mutex
  clients: 1
  keys: 1
  rate: 10/s
  lease: 2s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: first}
    - {at: 200ms, client: 0, do: release, key: k1, grant: first}
    - {at: 400ms, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: second}
    - {at: 600ms, client: 0, do: release, key: k1, grant: second}
    - {at: 7s, client: 0, do: acquire, key: k1, value: {lease_ms: 2000, wait_ms: 0}, grant: third}
    - {at: 7200ms, client: 0, do: release, key: k1, grant: third}
nemesis:
  - {fault: kill, target: [n1], at: 2s, for: 1s}
checks: [mutual-exclusion, fencing]
expect: {invalid: [fencing]}
