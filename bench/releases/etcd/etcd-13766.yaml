# A member can store that it has applied an entry before it has. If it is killed then, it skips that entry.
library: txn_lock:Plain
roles: {victim: follower}
repeat: 40
workload: {load: 24, rate: 4000/s}
nemesis:
  - {fault: kill, target: victim, at: 500ms, for: 500ms}
