# sherlock's FileLock replaces a name's suffix, so backup.eu and backup.us are the same lock.
name: sherlock-file-names
library: sherlock-files
version: "0.4.1"
time_limit: 8s
workload:
  kind: mutex
  clients: 2
  keys: 3
  rate: 10/s
  lease: 7s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 7000, wait_ms: 0}, grant: one}
    - {at: 2s, client: 1, do: acquire, key: k2, value: {lease_ms: 7000, wait_ms: 0}, grant: other}
    - {at: 5s, client: 1, do: release, key: k2, grant: other}
    - {at: 6s, client: 0, do: release, key: k1, grant: one}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
