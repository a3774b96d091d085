# sherlock's timeout counts only its sleeps. With a round trip of 24 ms, a 45 s wait takes over 55 s.
name: sherlock-timeout
library: sherlock:Patient
version: "0.4.1"
time_limit: 75s
workload:
  kind: mutex
  clients: 2
  keys: 2
  rate: 10/s
  lease: 70s
  hold: 10ms..50ms
  timeout: 30s
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 0}, grant: held}
    - {at: 500ms, client: 1, do: acquire, key: k2, value: {lease_ms: 70000, wait_ms: 0}, grant: before}
    - {at: 1s, client: 1, do: release, key: k2, grant: before}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 70000, wait_ms: 45000}, grant: late}
    - {at: 62s, client: 0, do: release, key: k1, grant: held}
nemesis:
  - {fault: delay, cuts: [[client-1, n1], [n1, client-1]], delay: 12ms, at: 1500ms, for: 60s}
checks: [mutual-exclusion, timely]
expect: {invalid: [timely]}
