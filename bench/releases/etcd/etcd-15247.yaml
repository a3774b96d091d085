# A leader whose disk stalls is replaced without noticing. It then revokes the leases that its successor has renewed.
library: txn_lock:Plain
roles: {old: leader, other: follower}
workload:
  lease: 12s
  steps:
    - {id: own, client: 0, node: other, do: acquire, key: billing, needs: granted}
    - {id: renewals, client: 0, do: renew, retry: 15s, until: rival, needs: ok}
    - {id: write, after: stall.started, client: 1, node: other, do: acquire, key: spare}
    - {id: rival, after: stall.healed, at: 2s, client: 1, do: acquire, key: billing, retry: 5s, needs: answered}
nemesis:
  - {id: stall, fault: disk-stall, target: old, after: own, until: renewals}
