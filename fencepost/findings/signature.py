"""What distinguishes one bug from another: claim, kind of violation, fault kinds, system and library.

Times, seeds, versions and client counts are left out, so a bug keeps its signature from run to run. Which faults are
active when it occurs is partly chance, so a finding also covers the same violation under additional faults.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from fencepost.report import explanation

#: The violations in one run usually have one cause. But a lock that is granted too often, and at another time
#: cannot be acquired, has two bugs, and knowing the first must not hide the second.
_EXCLUSION = frozenset({"alone", "mutual-exclusion", "permits", "read-write"})
_LIVENESS = frozenset({"available", "ghosts", "progress", "recovery"})


def separate_bugs(results: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Split a run's `results.json` into one version per distinct bug, with that bug as its main violation.

    A liveness violation in addition to a mutual exclusion violation counts as a second bug.
    """
    main = explanation.first_violation(results)
    claims = results.get("claims") or {}
    stuck = {**results, "claims": {name: claim for name, claim in claims.items() if name in _LIVENESS}}
    return (
        [results, stuck]
        if main is not None and main[0] in _EXCLUSION and explanation.first_violation(stuck)
        else [results]
    )


@dataclass(frozen=True, slots=True)
class Signature:
    claim: str
    kind: str
    faults: tuple[str, ...]
    system: str
    #: The subject's name and its adapter. Empty if the system's own client was used.
    library: str = ""

    @staticmethod
    def of(results: Mapping[str, Any], system: str, library: str = "") -> Signature | None:
        """Return the signature of the violation that `fencepost explain` shows first, or None if the run has none."""
        found = explanation.first_violation(results)
        if found is None:
            return None
        claim, finding = found
        faults = sorted({str(fault.get("kind")) for fault in finding.get("faults") or () if fault.get("took_effect")})
        kind = str((finding.get("data") or {}).get("kind") or "violation")
        return Signature(claim, kind, tuple(faults), system, library)

    @property
    def id(self) -> str:
        """A short, stable name. The leading letter keeps YAML from reading it as a number."""
        parts = (self.claim, self.kind, *self.faults, self.system, *filter(None, [self.library]))
        return "f" + hashlib.sha256("\n".join(parts).encode()).hexdigest()[:7]

    def covers(self, other: Signature) -> bool:
        """Return whether a violation with the signature `other` is another occurrence of this finding."""
        return replace(other, faults=self.faults) == self and set(self.faults) <= set(other.faults)

    def describe(self) -> str:
        tested = f"{self.library} on {self.system}" if self.library else self.system
        return " · ".join([self.claim, self.kind, " + ".join(self.faults) or "no fault", tested])
