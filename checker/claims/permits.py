"""The claim `permits`: no more clients have a semaphore at once than it has permits.

From when until when each has one is what `mutual-exclusion` goes by, and so are its excuses. `checker.lock.any_order`
decides, exactly, whether there can have been a permit for each of them.
"""

from __future__ import annotations

from checker.claims.mutual_exclusion import Tally, measured
from checker.explain.narrator import Narrator
from checker.history import History
from checker.lock.any_order import in_any_order
from checker.lock.grants import Terms, by_time
from checker.lock.sharing_policies import Permits, SharingPolicy
from checker.timeline import Timeline
from checker.verdict import ClaimResult

CLAIM = "permits"


def check(history: History, narrator: Narrator, timeline: Timeline, terms: Terms, permits: int) -> ClaimResult:
    return judge(CLAIM, history, narrator, timeline, terms, Permits(permits))


def judge(
    claim: str, history: History, narrator: Narrator, timeline: Timeline, terms: Terms, room: SharingPolicy
) -> ClaimResult:
    """Whether there was room for all grants of each key."""
    tally = Tally(narrator, timeline, terms, claim)
    for key, operations in history.by_key.items():
        tally.add(key, operations, in_any_order(by_time(operations, terms), room))
    return tally.result(*measured(history, terms))
