# A follower stores its new epoch before the writes that it has missed. After a crash, that epoch wins it an election.
library: recipe_lock:ThreeNodes
roles: {old: leader, late: follower, witness: follower}
workload:
  steps:
    - {id: first, after: lag, client: 0, node: old, do: acquire, retry: 10s, needs: granted}
    - {id: done, client: 0, do: release, needs: ok}
    - {id: again, after: [crash.healed, late.serves], client: 1, node: late, do: acquire, retry: 20s, needs: granted}
nemesis:
  - {id: lag, fault: kill, target: late, until: crash.started}
  - {id: away, fault: kill, target: witness, after: done, until: down}
  - {id: crash, fault: power-cut, target: late, after: away, at: 2s, before: "create *log*", within: 30s, keeps: writes, until: down}
  - {id: down, fault: kill, target: old, after: crash, until: again}
