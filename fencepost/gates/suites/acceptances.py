"""Gives each entry of the accepted file one condition in a suite run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from enum import StrEnum

from fencepost.findings import accepted
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import TrackedBug


class Condition(StrEnum):
    """The conditions in the order in which they apply, if an acceptance covers several findings."""

    EXPIRED = "expired"
    #: Its bug was fixed, and is back.
    RETURNED = "bug returned"
    IN_FORCE = "in force"
    NOT_SHOWN = "bug not shown"
    FIXED = "bug fixed"
    UNKNOWN = "no such finding"


@dataclass(frozen=True, slots=True)
class Acceptance:
    """An entry, its condition, and the findings that it covers and that the suite run has `shown`."""

    entry: Accepted
    condition: Condition
    shown: tuple[str, ...] = ()


def of(
    decided: Mapping[str, Accepted], stored: Sequence[TrackedBug], shown: set[str], today: date
) -> tuple[Acceptance, ...]:
    """Return each entry with its condition. `shown` has the IDs of the findings that the suite run has shown."""
    matched = accepted.matched(stored, decided)

    def covers(entry: Accepted, finding: TrackedBug) -> bool:
        ids = {finding.id, *(signature.id for signature in finding.signatures)}
        return entry.signature in {*ids, *finding.last_seen.causes} or any(matched.get(name) is entry for name in ids)

    found = []
    for entry in decided.values():
        own = [finding for finding in stored if covers(entry, finding)]
        conditions = [_condition(entry, finding, today, is_shown=finding.id in shown) for finding in own]
        otherwise = Condition.EXPIRED if entry.is_overdue(today) else Condition.UNKNOWN
        condition = min(conditions, key=list(Condition).index, default=otherwise)
        found.append(Acceptance(entry, condition, tuple(finding.id for finding in own if finding.id in shown)))
    return tuple(found)


def briefs(acceptances: Sequence[Acceptance]) -> Iterator[tuple[str, str]]:
    """Yield a label and a line for the acceptances that are not in force. The others' bugs are listed as accepted."""
    for acceptance in acceptances:
        entry = acceptance.entry
        if acceptance.condition is Condition.EXPIRED:
            advice = "fix the bug, or change `until`" if acceptance.shown else "remove the entry"
            yield "Expired", f"{entry.signature} was accepted until {entry.until}; {advice}"
        elif acceptance.condition is Condition.RETURNED:
            advice = "remove the entry, or it applies again in the next suite run"
            yield "Returned", f"the accepted {entry.signature} had been fixed, so it is new; {advice}"
    unused = {
        Condition.FIXED: "the bug is fixed, so remove the entry",
        Condition.NOT_SHOWN: "the bug did not show",
        Condition.UNKNOWN: "no bug has that ID",
    }
    for condition, why in unused.items():
        if names := [acceptance.entry.signature for acceptance in acceptances if acceptance.condition is condition]:
            yield "Unused acceptance", f"{', '.join(names)}; {why}"


def _condition(entry: Accepted, finding: TrackedBug, today: date, *, is_shown: bool) -> Condition:
    last = finding.nights[-1]
    if not is_shown:
        # Only a date can have passed: no run says which version has the bug.
        if entry.is_overdue(today):
            return Condition.EXPIRED
        return Condition.FIXED if finding.gone else Condition.NOT_SHOWN
    if not entry.holds(today, last.version, last.server):
        return Condition.EXPIRED
    return Condition.RETURNED if finding.has_returned else Condition.IN_FORCE
