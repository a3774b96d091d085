"""The one judge of outages, for every workload and command. Each question has one owner:

- `replies`: was this call served?
- `duty`: was service owed, or which rule and fault exempt it? `quorums` tells which majorities must serve.
- `outages`: did owed calls keep failing beyond the bound? `unmet_waits` asks the same of a runner's recorded waits.
- `labels`: which claim reports the outage, under which `kind`?

`judge` adds their findings to a history's results. A runner asks `duty.patience_s` how long it must keep a fault.
"""
