# A new leader rewrites the snapshot by which it has just caught up, and does not sync it. Its log lacks those writes.
# The writes of `many` fill a log file, so the leader sends a snapshot. Among equal nodes, z3 wins an election.
library: recipe_lock:ThreeNodes
roles: {late: z3, old: leader, witness: follower}
workload:
  steps:
    - {id: first, client: 0, node: late, do: acquire, key: a, turns: 1}
    - {id: many, after: lag, client: 0, node: witness, do: acquire, key: a, retry: 20s, turns: 600}
    - {id: own, client: 0, do: acquire, key: a, needs: granted}
    - {id: logged, after: [down, late.leads], client: 1, node: late, do: acquire, key: b, retry: 20s, needs: granted}
    - {after: [crash.healed, late.serves], client: 1, do: acquire, key: a, retry: 2s}
nemesis:
  - {id: lag, fault: kill, target: late, after: first, until: own}
  - {id: down, fault: kill, target: old, after: own, when: {log: following - broadcast, node: late}, until: logged}
  - {id: crash, fault: power-cut, target: late, after: [down.healed, old.serves], keeps: setup, for: 2s}
