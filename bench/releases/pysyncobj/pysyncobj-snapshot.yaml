# The first part of a snapshot makes a deposed leader commit its own writes. A slow link keeps the parts apart.
library: table_lock:TableLock
roles: {old: leader, new: leader}
repeat: 3
workload:
  steps:
    - {id: own, after: cut, client: 0, node: new, do: acquire, key: billing, lease: 60s, retry: 10s, needs: granted}
    - {id: writes, client: 0, do: acquire, key: spare, turns: 55}
    - {id: stale, after: writes, at: 1s, client: 1, node: old, do: acquire, key: billing, lease: 1s, retry: 30s, needs: answered}
    - {after: slow.healed, client: 0, do: release, key: billing, retry: 10s}
nemesis:
  - {id: cut, fault: partition, target: old, after: slow, until: stale.started}
  - {id: slow, fault: throttle, rate: 2KB/s, target: old, until: stale}
