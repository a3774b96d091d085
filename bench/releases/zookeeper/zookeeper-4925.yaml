# A follower that returns under a leader which was itself away never gets a lock, and grants it to a second client.
library: recipe_lock:RecipeLock
roles: {back: leader, stale: follower, witness: follower}
workload:
  steps:
    - {id: early, after: away, client: 0, node: witness, do: acquire, key: k, turns: 2}
    - {id: own, after: down.replaced, client: 0, do: acquire, retry: 20s, needs: granted}
    - {id: leads, after: [down.healed, back.serves], do: lead, node: back}
    - {after: [away.healed, stale.serves], client: 1, node: stale, do: acquire}
nemesis:
  - {id: away, fault: kill, target: stale, until: leads}
  - {id: down, fault: kill, target: back, after: early, until: own}
