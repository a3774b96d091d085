# No fault: the file store keeps whole seconds, so a 3 s lock is granted again after 2.5 s.
name: laravel-whole-seconds
library: laravel:files
time_limit: 18s
workload:
  kind: mutex
  clients: 2
  keys: 4
  rate: 10/s
  lease: 3s
  hold: 10ms
  steps:
    - {at: 0.0s, client: 0, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: first0}
    - {at: 2.5s, client: 1, do: acquire, key: k1, value: {lease_ms: 3000, wait_ms: 0}, grant: second0}
    - {at: 4.25s, client: 0, do: acquire, key: k2, value: {lease_ms: 3000, wait_ms: 0}, grant: first1}
    - {at: 6.75s, client: 1, do: acquire, key: k2, value: {lease_ms: 3000, wait_ms: 0}, grant: second1}
    - {at: 8.5s, client: 0, do: acquire, key: k3, value: {lease_ms: 3000, wait_ms: 0}, grant: first2}
    - {at: 11.0s, client: 1, do: acquire, key: k3, value: {lease_ms: 3000, wait_ms: 0}, grant: second2}
    - {at: 12.75s, client: 0, do: acquire, key: k4, value: {lease_ms: 3000, wait_ms: 0}, grant: first3}
    - {at: 15.25s, client: 1, do: acquire, key: k4, value: {lease_ms: 3000, wait_ms: 0}, grant: second3}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
