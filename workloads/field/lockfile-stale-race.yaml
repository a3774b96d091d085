# A holder is killed. Several clients find its lock stale at once, and one removes another's new lock: two holders.
name: lockfile-stale-race
library: proper-lockfile
time_limit: 24s
workload:
  kind: mutex
  clients: 4
  keys: 16
  rate: 10/s
  lease: 5s
  hold: 10ms
  steps:
    - {at: 0s, client: 0, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: dead1}
    - {at: 0s, client: 0, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 0}, grant: dead2}
    - {at: 0s, client: 0, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 0}, grant: dead3}
    - {at: 0s, client: 0, do: acquire, key: k4, value: {lease_ms: 5000, wait_ms: 0}, grant: dead4}
    - {at: 0s, client: 0, do: acquire, key: k5, value: {lease_ms: 5000, wait_ms: 0}, grant: dead5}
    - {at: 0s, client: 0, do: acquire, key: k6, value: {lease_ms: 5000, wait_ms: 0}, grant: dead6}
    - {at: 0s, client: 0, do: acquire, key: k7, value: {lease_ms: 5000, wait_ms: 0}, grant: dead7}
    - {at: 0s, client: 0, do: acquire, key: k8, value: {lease_ms: 5000, wait_ms: 0}, grant: dead8}
    - {at: 0s, client: 0, do: acquire, key: k9, value: {lease_ms: 5000, wait_ms: 0}, grant: dead9}
    - {at: 0s, client: 0, do: acquire, key: k10, value: {lease_ms: 5000, wait_ms: 0}, grant: dead10}
    - {at: 0s, client: 0, do: acquire, key: k11, value: {lease_ms: 5000, wait_ms: 0}, grant: dead11}
    - {at: 0s, client: 0, do: acquire, key: k12, value: {lease_ms: 5000, wait_ms: 0}, grant: dead12}
    - {at: 0s, client: 0, do: acquire, key: k13, value: {lease_ms: 5000, wait_ms: 0}, grant: dead13}
    - {at: 0s, client: 0, do: acquire, key: k14, value: {lease_ms: 5000, wait_ms: 0}, grant: dead14}
    - {at: 0s, client: 0, do: acquire, key: k15, value: {lease_ms: 5000, wait_ms: 0}, grant: dead15}
    - {at: 0s, client: 0, do: acquire, key: k16, value: {lease_ms: 5000, wait_ms: 0}, grant: dead16}
    - {at: 12.5s, client: 1, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: g1-1}
    - {at: 12.5s, client: 2, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: g1-2}
    - {at: 12.5s, client: 3, do: acquire, key: k1, value: {lease_ms: 5000, wait_ms: 0}, grant: g1-3}
    - {at: 13.0s, client: 1, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 0}, grant: g2-1}
    - {at: 13.0s, client: 2, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 0}, grant: g2-2}
    - {at: 13.0s, client: 3, do: acquire, key: k2, value: {lease_ms: 5000, wait_ms: 0}, grant: g2-3}
    - {at: 13.5s, client: 1, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 0}, grant: g3-1}
    - {at: 13.5s, client: 2, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 0}, grant: g3-2}
    - {at: 13.5s, client: 3, do: acquire, key: k3, value: {lease_ms: 5000, wait_ms: 0}, grant: g3-3}
    - {at: 14.0s, client: 1, do: acquire, key: k4, value: {lease_ms: 5000, wait_ms: 0}, grant: g4-1}
    - {at: 14.0s, client: 2, do: acquire, key: k4, value: {lease_ms: 5000, wait_ms: 0}, grant: g4-2}
    - {at: 14.0s, client: 3, do: acquire, key: k4, value: {lease_ms: 5000, wait_ms: 0}, grant: g4-3}
    - {at: 14.5s, client: 1, do: acquire, key: k5, value: {lease_ms: 5000, wait_ms: 0}, grant: g5-1}
    - {at: 14.5s, client: 2, do: acquire, key: k5, value: {lease_ms: 5000, wait_ms: 0}, grant: g5-2}
    - {at: 14.5s, client: 3, do: acquire, key: k5, value: {lease_ms: 5000, wait_ms: 0}, grant: g5-3}
    - {at: 15.0s, client: 1, do: acquire, key: k6, value: {lease_ms: 5000, wait_ms: 0}, grant: g6-1}
    - {at: 15.0s, client: 2, do: acquire, key: k6, value: {lease_ms: 5000, wait_ms: 0}, grant: g6-2}
    - {at: 15.0s, client: 3, do: acquire, key: k6, value: {lease_ms: 5000, wait_ms: 0}, grant: g6-3}
    - {at: 15.5s, client: 1, do: acquire, key: k7, value: {lease_ms: 5000, wait_ms: 0}, grant: g7-1}
    - {at: 15.5s, client: 2, do: acquire, key: k7, value: {lease_ms: 5000, wait_ms: 0}, grant: g7-2}
    - {at: 15.5s, client: 3, do: acquire, key: k7, value: {lease_ms: 5000, wait_ms: 0}, grant: g7-3}
    - {at: 16.0s, client: 1, do: acquire, key: k8, value: {lease_ms: 5000, wait_ms: 0}, grant: g8-1}
    - {at: 16.0s, client: 2, do: acquire, key: k8, value: {lease_ms: 5000, wait_ms: 0}, grant: g8-2}
    - {at: 16.0s, client: 3, do: acquire, key: k8, value: {lease_ms: 5000, wait_ms: 0}, grant: g8-3}
    - {at: 16.5s, client: 1, do: acquire, key: k9, value: {lease_ms: 5000, wait_ms: 0}, grant: g9-1}
    - {at: 16.5s, client: 2, do: acquire, key: k9, value: {lease_ms: 5000, wait_ms: 0}, grant: g9-2}
    - {at: 16.5s, client: 3, do: acquire, key: k9, value: {lease_ms: 5000, wait_ms: 0}, grant: g9-3}
    - {at: 17.0s, client: 1, do: acquire, key: k10, value: {lease_ms: 5000, wait_ms: 0}, grant: g10-1}
    - {at: 17.0s, client: 2, do: acquire, key: k10, value: {lease_ms: 5000, wait_ms: 0}, grant: g10-2}
    - {at: 17.0s, client: 3, do: acquire, key: k10, value: {lease_ms: 5000, wait_ms: 0}, grant: g10-3}
    - {at: 17.5s, client: 1, do: acquire, key: k11, value: {lease_ms: 5000, wait_ms: 0}, grant: g11-1}
    - {at: 17.5s, client: 2, do: acquire, key: k11, value: {lease_ms: 5000, wait_ms: 0}, grant: g11-2}
    - {at: 17.5s, client: 3, do: acquire, key: k11, value: {lease_ms: 5000, wait_ms: 0}, grant: g11-3}
    - {at: 18.0s, client: 1, do: acquire, key: k12, value: {lease_ms: 5000, wait_ms: 0}, grant: g12-1}
    - {at: 18.0s, client: 2, do: acquire, key: k12, value: {lease_ms: 5000, wait_ms: 0}, grant: g12-2}
    - {at: 18.0s, client: 3, do: acquire, key: k12, value: {lease_ms: 5000, wait_ms: 0}, grant: g12-3}
    - {at: 18.5s, client: 1, do: acquire, key: k13, value: {lease_ms: 5000, wait_ms: 0}, grant: g13-1}
    - {at: 18.5s, client: 2, do: acquire, key: k13, value: {lease_ms: 5000, wait_ms: 0}, grant: g13-2}
    - {at: 18.5s, client: 3, do: acquire, key: k13, value: {lease_ms: 5000, wait_ms: 0}, grant: g13-3}
    - {at: 19.0s, client: 1, do: acquire, key: k14, value: {lease_ms: 5000, wait_ms: 0}, grant: g14-1}
    - {at: 19.0s, client: 2, do: acquire, key: k14, value: {lease_ms: 5000, wait_ms: 0}, grant: g14-2}
    - {at: 19.0s, client: 3, do: acquire, key: k14, value: {lease_ms: 5000, wait_ms: 0}, grant: g14-3}
    - {at: 19.5s, client: 1, do: acquire, key: k15, value: {lease_ms: 5000, wait_ms: 0}, grant: g15-1}
    - {at: 19.5s, client: 2, do: acquire, key: k15, value: {lease_ms: 5000, wait_ms: 0}, grant: g15-2}
    - {at: 19.5s, client: 3, do: acquire, key: k15, value: {lease_ms: 5000, wait_ms: 0}, grant: g15-3}
    - {at: 20.0s, client: 1, do: acquire, key: k16, value: {lease_ms: 5000, wait_ms: 0}, grant: g16-1}
    - {at: 20.0s, client: 2, do: acquire, key: k16, value: {lease_ms: 5000, wait_ms: 0}, grant: g16-2}
    - {at: 20.0s, client: 3, do: acquire, key: k16, value: {lease_ms: 5000, wait_ms: 0}, grant: g16-3}
    - {at: 22s, client: 1, do: release, key: k1, grant: g1-1}
    - {at: 22s, client: 2, do: release, key: k1, grant: g1-2}
    - {at: 22s, client: 3, do: release, key: k1, grant: g1-3}
    - {at: 22s, client: 1, do: release, key: k2, grant: g2-1}
    - {at: 22s, client: 2, do: release, key: k2, grant: g2-2}
    - {at: 22s, client: 3, do: release, key: k2, grant: g2-3}
    - {at: 22s, client: 1, do: release, key: k3, grant: g3-1}
    - {at: 22s, client: 2, do: release, key: k3, grant: g3-2}
    - {at: 22s, client: 3, do: release, key: k3, grant: g3-3}
    - {at: 22s, client: 1, do: release, key: k4, grant: g4-1}
    - {at: 22s, client: 2, do: release, key: k4, grant: g4-2}
    - {at: 22s, client: 3, do: release, key: k4, grant: g4-3}
    - {at: 22s, client: 1, do: release, key: k5, grant: g5-1}
    - {at: 22s, client: 2, do: release, key: k5, grant: g5-2}
    - {at: 22s, client: 3, do: release, key: k5, grant: g5-3}
    - {at: 22s, client: 1, do: release, key: k6, grant: g6-1}
    - {at: 22s, client: 2, do: release, key: k6, grant: g6-2}
    - {at: 22s, client: 3, do: release, key: k6, grant: g6-3}
    - {at: 22s, client: 1, do: release, key: k7, grant: g7-1}
    - {at: 22s, client: 2, do: release, key: k7, grant: g7-2}
    - {at: 22s, client: 3, do: release, key: k7, grant: g7-3}
    - {at: 22s, client: 1, do: release, key: k8, grant: g8-1}
    - {at: 22s, client: 2, do: release, key: k8, grant: g8-2}
    - {at: 22s, client: 3, do: release, key: k8, grant: g8-3}
    - {at: 22s, client: 1, do: release, key: k9, grant: g9-1}
    - {at: 22s, client: 2, do: release, key: k9, grant: g9-2}
    - {at: 22s, client: 3, do: release, key: k9, grant: g9-3}
    - {at: 22s, client: 1, do: release, key: k10, grant: g10-1}
    - {at: 22s, client: 2, do: release, key: k10, grant: g10-2}
    - {at: 22s, client: 3, do: release, key: k10, grant: g10-3}
    - {at: 22s, client: 1, do: release, key: k11, grant: g11-1}
    - {at: 22s, client: 2, do: release, key: k11, grant: g11-2}
    - {at: 22s, client: 3, do: release, key: k11, grant: g11-3}
    - {at: 22s, client: 1, do: release, key: k12, grant: g12-1}
    - {at: 22s, client: 2, do: release, key: k12, grant: g12-2}
    - {at: 22s, client: 3, do: release, key: k12, grant: g12-3}
    - {at: 22s, client: 1, do: release, key: k13, grant: g13-1}
    - {at: 22s, client: 2, do: release, key: k13, grant: g13-2}
    - {at: 22s, client: 3, do: release, key: k13, grant: g13-3}
    - {at: 22s, client: 1, do: release, key: k14, grant: g14-1}
    - {at: 22s, client: 2, do: release, key: k14, grant: g14-2}
    - {at: 22s, client: 3, do: release, key: k14, grant: g14-3}
    - {at: 22s, client: 1, do: release, key: k15, grant: g15-1}
    - {at: 22s, client: 2, do: release, key: k15, grant: g15-2}
    - {at: 22s, client: 3, do: release, key: k15, grant: g15-3}
    - {at: 22s, client: 1, do: release, key: k16, grant: g16-1}
    - {at: 22s, client: 2, do: release, key: k16, grant: g16-2}
    - {at: 22s, client: 3, do: release, key: k16, grant: g16-3}
nemesis:
  - {fault: client-kill, target: [client-0], at: 3s, for: 1s}
checks: [mutual-exclusion]
expect: {invalid: [mutual-exclusion]}
