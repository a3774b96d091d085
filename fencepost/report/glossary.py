"""The fixed texts of a report: verdicts, claims and the meaning of each violation."""

from __future__ import annotations

from dataclasses import dataclass

from checker.claims import catalog


@dataclass(frozen=True, slots=True)
class VerdictText:
    name: str
    symbol: str
    sentence: str


VERDICTS = {
    "valid": VerdictText("valid", "✓", "Every claim that was checked held."),
    "invalid": VerdictText("invalid", "✗", "A claim was violated."),
    "unknown": VerdictText("unknown", "?", "There is no verdict: evidence is missing, or a budget ran out."),
    "not promised": VerdictText("not promised", "–", "The lock does not promise this, so it was not judged."),
    "not judged": VerdictText("not exercised", "–", "The history has no operations that this claim applies to."),
}

CLAIMS = {claim.name: claim.description for claim in catalog.CATALOG.values()}

#: What a violation means for the programs that trust the lock.
MEANINGS = {claim.name: claim.meaning for claim in catalog.CATALOG.values() if claim.meaning}
MEANING_WITHOUT_LEASE = catalog.MEANING_WITHOUT_LEASE
MEANING_OF_LATE_RENEWAL = (
    "Once a lease has expired, another client may get the lock. A renewal by the former holder must then fail.",
    "Here it succeeded, so that client went on as if it had held the lock all along.",
)
