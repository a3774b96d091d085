"""The claim `read-write`: a writer holds the lock alone, and a reader shares it only with readers."""

from __future__ import annotations

from checker.claims.semaphore_permits import judge
from checker.explain.finding_messages import FindingBuilder
from checker.faults.exemptions import Exemptions
from checker.history import History
from checker.lock.sharing_policies import ReadersAndWriters
from checker.verdict import ClaimResult

CLAIM = "read-write"


def check(history: History, narrator: FindingBuilder, exemptions: Exemptions) -> ClaimResult:
    return judge(CLAIM, history, narrator, exemptions, ReadersAndWriters())
