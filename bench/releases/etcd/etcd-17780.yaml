# A compaction removes the latest revision if that is a deletion. After a crash before its end, revisions go back.
# Five turns fill one batch of BATCH=10. The compaction commits three times, with two syncs each.
library: txn_lock:TxnLock
roles: {victim: follower}
workload:
  steps:
    - {id: writes, client: 0, node: victim, do: acquire, turns: 5}
    - {id: again, after: crash.healed, client: 0, do: acquire, retry: 20s, needs: granted}
nemesis:
  - {id: crash, fault: power-cut, target: victim, after: writes, at: 1s, before: "sync *db", nth: 5, keeps: writes, for: 1s}
  - {id: compact, fault: command, name: compact, outcome: any, target: victim, after: crash.started, for: 500ms}
