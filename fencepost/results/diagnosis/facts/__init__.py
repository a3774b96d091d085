"""Selects the part of a history that a reader needs to understand a violation: the row `Seen` of its entry.

Most bugs match no rule, and a rule can be wrong. So every violation gets the same slice, whatever its diagnosis:

1. A fact states what was recorded, and carries the events that show it. It draws no conclusion.
2. `calls` has each call on the violation's lock, by any client, from the previous holder on. It adds the
   failing client's calls since its last answer, the calls on other locks if few, and the readers that held the lock.
3. `outage` counts the calls on all locks that failed, and those that still worked.
4. `nodes` has the faults and elections before the violation, and what the nodes themselves reported.
5. `witness` has the calls that showed a grant or its session to be alive.
6. Repeats are folded, and whatever is left out of the period is counted.
7. A fact is `context` unless it is a decisive call, a call that a fault hit, or a fault or election next to those.
"""

from fencepost.results.diagnosis.facts.fact import Fact
from fencepost.results.diagnosis.facts.selection import of_violation, stored_in

__all__ = ["Fact", "of_violation", "stored_in"]
