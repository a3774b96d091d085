"""The claim `read-write`: who has a lock to write has it alone, and who has it to read shares it with readers only."""

from __future__ import annotations

from checker.claims.permits import judge
from checker.explain.narrator import Narrator
from checker.history import History
from checker.lock.grants import Terms
from checker.lock.sharing_policies import ReadersAndWriters
from checker.timeline import Timeline
from checker.verdict import ClaimResult

CLAIM = "read-write"


def check(history: History, narrator: Narrator, timeline: Timeline, terms: Terms) -> ClaimResult:
    return judge(CLAIM, history, narrator, timeline, terms, ReadersAndWriters())
