suite: smoke
description: In under three minutes, kills, partitions and pauses, and a deliberate bug that must be found.
scenarios:
  - mutex-kills
  - mutex-partitions
  - guarded-resource-pauses
  - every-node-grants
