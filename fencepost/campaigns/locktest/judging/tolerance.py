"""Marks the failures of a `fencepost test` that do not make it exit with 1. The verdict does not depend on that."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from fencepost.basics.run_folder import RunFolder
from fencepost.findings import accepted
from fencepost.findings.accepted import Accepted
from fencepost.results.bugs.signature import Signature
from fencepost.results.lock_test import Failure, LockTestResult


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The options `--fail-on safety` and `--accepted`."""

    safety_only: bool = False
    accepted: Mapping[str, Accepted] = field(default_factory=dict)

    def apply(self, result: LockTestResult) -> LockTestResult:
        """Return the result with each failure's ID, and with the reason for each one that is tolerated."""
        test = RunFolder(Path(result.folder))
        broad: defaultdict[str, list[Signature]] = defaultdict(list)
        split: list[str] = []

        def judged(failure: Failure) -> Failure:
            violation = result.identify(failure, test)
            reason = "not about safety" if self.safety_only and not failure.safety else None
            if (entry := accepted.of_violation(violation, test, self.accepted)) is not None:
                reason = f"accepted: {entry.reason}"
                wider = (one.id for one in violation.former if one.request and not one.broad)  # of a longer test
                if entry.signature not in (violation.signature.id, *wider):
                    broad[entry.signature].append(violation.signature)
            else:
                earlier = self.accepted.keys() & set(violation.once_part_of) - set(violation.former_ids)
                split.extend(accepted.split_off(violation.signature.id, old) for old in sorted(earlier))
            return replace(failure, id=violation.signature.id, tolerated=reason, also=tuple(map(judged, failure.also)))

        failures, unconfirmed = (
            [_with_milder_symptoms(judged(bug)) for bug in bugs] for bugs in (result.failures, result.unconfirmed)
        )
        notes = [*result.notes, *(accepted.narrower_ids(old, causes) for old, causes in broad.items()), *split]
        return replace(result, failures=failures, unconfirmed=unconfirmed, notes=notes)

    def apply_again(self, before: LockTestResult, retold: LockTestResult) -> LockTestResult:
        """Return the result of a search with the IDs that its stories give. Those of a test stay as they are."""
        if retold.search is None:
            return retold
        outdated = self.apply(replace(before, notes=[])).notes
        return self.apply(replace(retold, notes=[note for note in retold.notes if note not in outdated]))


def _with_milder_symptoms(bug: Failure) -> Failure:
    """Return a bug in which each symptom that is milder than a tolerated one is tolerated too."""

    def covered(symptom: Failure) -> Failure:
        reasons = (part.tolerated for part in bug.parts if accepted.covers(part.violated, symptom.violated))
        return replace(symptom, tolerated=symptom.tolerated or next(filter(None, reasons), None))

    return replace(covered(bug), also=tuple(map(covered, bug.also)))
