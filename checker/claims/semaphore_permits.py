"""The claim `permits`: no more clients hold a semaphore at once than it has permits.

Hold intervals and exemptions are those of `mutual-exclusion`. `checker.lock.tokenless_exclusion` decides, exactly,
whether there can have been a permit for each holder.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.claims.mutual_exclusion import Tally, grant_counts, with_exemptions
from checker.explain.finding_messages import FindingBuilder
from checker.faults.exemptions import Exemptions
from checker.history import History, Operation
from checker.lock.grant_intervals import LeaseTerms, by_time
from checker.lock.sharing_policies import Permits, SharingPolicy
from checker.lock.token_order_exclusion import Overlap, Undecided
from checker.lock.tokenless_exclusion import in_any_order
from checker.verdict import ClaimResult

CLAIM = "permits"


def check(history: History, narrator: FindingBuilder, exemptions: Exemptions) -> ClaimResult:
    return judge(CLAIM, history, narrator, exemptions, Permits(exemptions.promises.permits))


def judge(
    claim: str, history: History, narrator: FindingBuilder, exemptions: Exemptions, policy: SharingPolicy
) -> ClaimResult:
    """Return the result of `claim`: whether no key had more simultaneous holders than `policy` allows."""

    def overlaps(operations: Sequence[Operation], terms: LeaseTerms) -> list[Overlap] | Undecided:
        return in_any_order(by_time(operations, terms), policy)

    def decide(terms: LeaseTerms) -> ClaimResult:
        tally = Tally(narrator, exemptions.overlap_timeline, terms, claim)
        for key, operations in history.by_key.items():
            tally.add(key, operations, overlaps(operations, terms))
        return tally.result(*grant_counts(history, terms))

    return with_exemptions(history, exemptions, decide, overlaps)
