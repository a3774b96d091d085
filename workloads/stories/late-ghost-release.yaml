# A client on n2 requests a short lease and disconnects. Messages from n2 to the leader are delayed by a second, so the
# grant is made after the client has gone, and expires before the leader learns of the disconnect. Another client holds
# the key by then, and the clean-up must not release it.
name: late-ghost-release-story
mutant: ghost-clean-up-any-holder
nodes: 3
network: proxies  # delayed packets would also stall the leader's messages, because TCP waits for acknowledgements
seed: 1
time_limit: 5s
workload:
  kind: late-ghost
  clients: 3
  keys: 1
  rate: 10/s
  lease: 200ms
  hold: 1ms..10ms
  timeout: 2s
  steps:
    - {at: 1500ms, client: 1, do: acquire, key: k1, value: {lease_ms: 200, wait_ms: 0, abandon_ms: 800}}
    - {at: 2800ms, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}}
    - {at: 3700ms, client: 2, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}}
nemesis:
  - {fault: transfer, target: [n1], at: 100ms, for: 500ms}
  - {fault: delay, cuts: [[n2, n1]], delay: 1s, at: 800ms, for: 3s}
checks: [linearizable, mutual-exclusion, fencing]
expect: {invalid: [mutual-exclusion]}
