# Control for portalocker-stopped-holder: portalocker 4.2.0.
name: portalocker-stopped-holder-control
library: portalocker:Unfenced
version: "4.2.0"
time_limit: 18s
workload:
  kind: mutex
  clients: 2
  keys: 1
  rate: 10/s
  lease: 5s
  hold: 10ms..50ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: first}
    - {at: 2s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 8000}, grant: second}
    - {at: 11s, client: 0, do: lost, key: k1, grant: first}
    - {at: 13s, client: 1, do: release, key: k1, grant: second}
    - {at: 14s, client: 0, do: release, key: k1, grant: first}
nemesis:
  - {fault: client-pause, target: [client-0], at: 1s, for: 6s}
checks: [told]
