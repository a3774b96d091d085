# A release commits, but its reply is late and the client times out. Another client acquires the lock. The first client
# retries the release with its old token, which must not release the new grant.
name: release-retry-steals-story
mutant: release-ignores-token
nodes: 3
seed: 1
time_limit: 5s
workload:
  kind: retries
  clients: 3
  keys: 1
  rate: 10/s
  lease: 4s
  hold: 1ms..10ms
  timeout: 250ms
  steps:
    - {at: 1s, client: 1, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}, grant: first}
    - {at: 2200ms, client: 1, do: release, key: k1, grant: first}
    - {at: 2700ms, client: 0, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}}
    - {at: 3s, client: 1, do: release, key: k1, grant: first}
    - {at: 3500ms, client: 2, do: acquire, key: k1, value: {lease_ms: 4000, wait_ms: 0}}
nemesis:
  - {fault: transfer, target: [n1], at: 100ms, for: 500ms}
  - {fault: delay, cuts: [[n1, n2]], delay: 400ms, at: 1500ms, for: 2500ms}
checks: [linearizable, mutual-exclusion, fencing]
expect: {invalid: [mutual-exclusion]}
