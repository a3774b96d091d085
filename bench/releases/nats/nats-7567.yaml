# One power failure is enough: the node that forgot a write forms a majority with one that never had it.
library: bucket_lock:BucketLock
roles: {old: leader, late: follower, victim: follower}
workload:
  lease: 60s
  steps:
    - {id: own, after: lag, client: 0, node: old, do: acquire, retry: 10s, needs: granted}
    - {id: rival, after: crash.healed, client: 1, node: late, do: acquire, retry: 40s, needs: answered}
    - {after: cut.healed, client: 0, do: release, retry: 20s}
nemesis:
  - {id: lag, fault: partition, target: late, until: cut}
  - {id: crash, fault: power-cut, target: victim, keeps: setup, after: own, until: cut}
  - {id: cut, fault: partition, target: old, after: crash, until: rival}
