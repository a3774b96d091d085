# After one failed attempt on a tooz file lock, `is_still_owner()` stays True after a release. A program that releases
# again corrupts the count, and its next release leaves the file locked.
name: tooz-file-failed-try
library: tooz-files
version: "9.2.0"
time_limit: 20s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: other}
    - {at: 1s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: refused}
    - {at: 2s, client: 1, do: release, key: k1, grant: other}
    - {at: 3s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: mine}
    - {at: 4s, client: 0, do: release, key: k1, grant: mine}
    - {at: 5s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: again}
    - {at: 6s, client: 0, do: release, key: k1, grant: again}
    - {at: 9s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 5000}, grant: next}
    - {at: 16s, client: 1, do: release, key: k1, grant: next}
checks: [mutual-exclusion, available]
expect: {invalid: [available]}
