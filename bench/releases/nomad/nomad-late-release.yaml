# A release during the lock delay does not cancel the expiry, which then frees the next holder's lock.
library: nomad_lock:NomadLock
workload:
  steps:
    - {id: first, client: 0, do: acquire, lease: 10s, needs: granted}
    - {id: late, after: first, at: 22s, client: 0, do: release, needs: answered}
    - {id: second, after: late, client: 1, do: acquire, lease: 60s, needs: granted}
    - {id: rival, after: second, client: 2, do: acquire, lease: 10s, retry: 15s, expect: refused}
    - {after: rival, client: 1, do: release}
