# A defragmentation commits recent writes without their index. After a crash, the member applies them twice.
library: txn_lock:TxnLock
roles: {old: leader, victim: follower}
repeat: 8
workload:
  steps:
    - {id: writes, client: 0, node: old, do: acquire, key: spare, turns: 1000, until: crash}
    - {id: ahead, after: [writes, crash.healed], client: 1, node: victim, do: acquire, key: a, retry: 20s, needs: granted}
    - {id: behind, after: ahead, client: 0, do: acquire, key: b, retry: 20s, needs: granted}
nemesis:
  - {id: crash, fault: power-cut, target: victim, after: writes.started, before: "rename *db*", keeps: writes, for: 500ms}
  - {id: defrag, fault: command, name: defrag, outcome: any, target: victim, after: crash.started, for: 500ms}
