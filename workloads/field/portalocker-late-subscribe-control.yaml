# Control for portalocker-late-subscribe: portalocker 4.2.0, which waits for the confirmation.
name: portalocker-late-subscribe-control
library: portalocker:Patient
version: "4.2.0"
time_limit: 48s
workload:
  kind: mutex
  clients: 4
  keys: 3
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first1}
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 0}, grant: first2}
    - {at: 0s, client: 0, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 0}, grant: first3}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 40000}, grant: second1}
    - {at: 2s, client: 2, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 40000}, grant: second2}
    - {at: 2s, client: 3, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 40000}, grant: second3}
    - {at: 3s, client: 1, do: release, key: k1, grant: second1}
    - {at: 3s, client: 2, do: release, key: k2, grant: second2}
    - {at: 3s, client: 3, do: release, key: k3, grant: second3}
    - {at: 43s, client: 0, do: release, key: k1, grant: first1}
    - {at: 43s, client: 0, do: release, key: k2, grant: first2}
    - {at: 43s, client: 0, do: release, key: k3, grant: first3}
nemesis:
  - {fault: loss, cuts: [[client-1, n1], [client-2, n1], [client-3, n1]], share: 15%, at: 2s, for: 40s}
checks: [mutual-exclusion]
