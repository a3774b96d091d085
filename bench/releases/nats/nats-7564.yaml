# JetStream confirms a write up to two minutes before it syncs it.
library: bucket_lock:BucketLock
workload:
  lease: 60s
  steps:
    - {id: own, client: 0, do: acquire, retry: 10s, needs: granted}
    - {id: rival, after: outage.healed, client: 1, do: acquire, retry: 30s, needs: answered}
    - {after: rival, client: 0, do: release, retry: 10s}
nemesis:
  - {id: outage, fault: power-cut, target: all, keeps: setup, after: own, for: 500ms}
