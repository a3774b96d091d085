"""Assigns the violations of a suite run to findings, so that one bug is one finding and no known bug hides another.

A violation belongs to the first of these that does not contradict it:

1. the finding that has its bug ID;
2. the finding with the same mistake at the same place (`fencepost.findings.same_bug`);
3. the finding of another failure in its test's entry.

Otherwise it starts a finding. It makes a stored finding new again (`news`) if it is more severe than all that finding
has shown, or has its ID but another mistake. Stored findings are never merged: each has its history.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from fencepost.findings import former_ids, same_bug
from fencepost.findings.finding import Finding, FurtherId, Size
from fencepost.findings.sightings import Sighting
from fencepost.findings.violations import Violation

#: A violation, and the run that showed it.
Seen = tuple[Sighting, Violation]


class Filing:
    """`known` has the stored and the new findings, and `news` the bug IDs that make each stored one new again."""

    def __init__(self, stored: Mapping[str, Finding]) -> None:
        self._stored = {name: finding for name, finding in stored.items() if finding.nights}
        self._of_entry: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
        self.known = dict(stored)
        self.news: defaultdict[str, set[str]] = defaultdict(set)

    def assign(self, seen: Sequence[Seen]) -> dict[int, str]:
        """Return the ID of each violation's finding, by its position. A repeat may have none."""
        names: dict[int, str] = {}
        # Any failure of a test's entry can tie it to a stored finding, so none starts a finding before all were tried.
        for number, (sighting, violation) in enumerate(seen):
            finding = None if sighting.failure is None else self._find(sighting, violation)
            if finding is not None and not self._is_last_resort(finding, sighting):
                names[number] = self._add(finding, sighting, violation)
        rest = (number for number in range(len(seen)) if number not in names)
        for number in sorted(rest, key=lambda number: _order(*seen[number])):
            sighting, violation = seen[number]
            finding = self._find(sighting, violation)
            if finding is None and not violation.repeat:
                finding = Finding(violation.signature, "", (), (), Size(0, 0, 0))
            if finding is not None:
                names[number] = self._add(finding, sighting, violation)
        return names

    def _find(self, sighting: Sighting, violation: Violation) -> Finding | None:
        candidates = self._candidates(sighting, violation)
        fitting = (finding for finding in candidates if not self._contradicts(finding, sighting, violation))
        best = min(fitting, key=lambda finding: self._is_last_resort(finding, sighting), default=None)
        return best or self.known.get(violation.signature.id)  # an ID names at most one directory

    def _is_last_resort(self, finding: Finding, sighting: Sighting) -> bool:
        """Return whether a search would reopen a fixed bug that a case can show. Its IDs fit any later bug as well."""
        searched = sighting.failure is not None and sighting.by_chance
        reopened = any(finding.id in names for names in self._of_entry.values())
        return searched and finding.repeatable and finding.gone and not reopened

    def _candidates(self, sighting: Sighting, violation: Violation) -> Iterator[Finding]:
        known = list(self.known.values())
        yield from (finding for finding in known if finding.id_of(violation.signature))
        yield from (finding for finding in known if _spans(finding, violation))
        if violation.repeat:
            return
        # A broad finding is accepted as a whole, so a further ID would be accepted with it.
        narrow = {finding.id: finding for finding in known if not finding.signature.broad}
        for finding in narrow.values():
            same_lock = (finding.signature.system, finding.signature.library) == sighting.lock
            if same_lock and same_bug.share_a_mark(finding.marks, violation.marks, random_run=sighting.by_chance):
                yield finding
        if sighting.bug is not None:
            yield from (narrow[name] for name in self._of_entry[sighting.bug] if name in narrow)

    def _contradicts(self, finding: Finding, sighting: Sighting, violation: Violation) -> bool:
        """Return whether a violation shows another mistake than the finding had before this suite run."""
        if (stored := self._stored.get(finding.id)) is None or violation.repeat:
            return False
        return same_bug.rules_out(
            stored.marks,
            violation.marks,
            same_id=stored.id_of(violation.signature) is not None,
            same_code=sighting.build == stored.last_seen.build,
            random_run=sighting.failure is None,
        )

    def _add(self, finding: Finding, sighting: Sighting, violation: Violation) -> str:
        signature = violation.signature
        news = self._contradicts(finding, sighting, violation)
        if not (finding.id_of(signature) or finding.signature.broad or violation.repeat):
            # A finding takes over the ID that a later release, or a longer test, gives to the same failure.
            inherited = [finding.id] if _spans(finding, violation) else []
            further = FurtherId(signature, tuple(dict.fromkeys([*inherited, *violation.former_ids])))
            finding = replace(finding, further=(*finding.further, further))
            if (stored := self._stored.get(finding.id)) is not None:
                gravest = max(same_bug.gravity(known.claim) for known in stored.signatures)
                news |= same_bug.gravity(signature.claim) > gravest
        if news:
            self.news[finding.id].add(finding.id_of(signature) or finding.id)
        if not violation.repeat:
            finding = replace(finding, marks=tuple(dict.fromkeys((*finding.marks, *violation.marks))))
        if sighting.bug is not None:
            self._of_entry[sighting.bug].append(finding.id)
        self.known[finding.id] = finding
        return finding.id


def _order(sighting: Sighting, violation: Violation) -> tuple[bool, int]:
    """Return a sort key: tests first, which say most, then the signatures with fewer faults, which cover the others."""
    return violation.repeat, len(violation.signature.faults) if sighting.by_chance else -1


def _spans(finding: Finding, violation: Violation) -> bool:
    """Return whether the finding covered the violation in the release that stored it, and is not narrowed yet."""
    # A consequence says nothing about the finding of its cause, which has the cause's own violation.
    former = violation.former[:1] if violation.repeat else violation.former
    return not finding.narrower and any(former_ids.covers(finding.signature, old) for old in former)
