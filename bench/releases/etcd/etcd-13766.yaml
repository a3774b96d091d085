# A member can store that it has applied an entry before it has. If it crashes then, it skips that entry.
# That is likeliest while it applies a backlog, so it crashes at the end of its first commit after a partition.
library: txn_lock:Plain
roles: {victim: follower}
repeat: 10
workload: {load: 12, rate: 2000/s}
nemesis:
  - {id: lag, fault: partition, target: victim, until: crash.started}
  - {id: crash, fault: power-cut, target: victim, after: lag, at: 5s, before: "sync *db", nth: 2, keeps: writes, for: 500ms}
