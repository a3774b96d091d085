# A member can store that it has applied an entry before it has. If it crashes then, it skips that entry.
# It crashes here at its first commit of a backlog. This story has not shown the bug yet; `fencepost fuzz` does.
library: txn_lock:Unrenewed
roles: {victim: follower}
repeat: 10
workload: {load: 12, rate: 2000/s}
nemesis:
  - {id: lag, fault: partition, target: victim, until: crash.started}
  - {id: crash, fault: power-cut, target: victim, after: lag, at: 5s, before: "sync *db", nth: 2, keeps: writes, for: 500ms}
