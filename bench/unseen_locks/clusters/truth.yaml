# Model-written and model-labelled. The variable BUG switches one bug on, in all three nodes.
quorum:
  b1: lease deadlines use the wall clock
  b2: ballots are compared as strings, so a node that missed writes can revert a key
  b3: peers that are silent for 5 s no longer count towards the cluster's size
  b4: lease deadlines are not restored from disk
backup:
  b1: a view change compares operation numbers and ignores their views
  b2: operations are acknowledged from memory, and checkpointed every 5 s
  b3: a new primary starts no expiry timers for inherited locks
  b4: the primary frees the locks that were granted on a connection when it closes
