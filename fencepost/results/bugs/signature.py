"""What distinguishes one bug from another: the violation, what triggered it, and the lock that showed it.

Times, seeds, versions and client counts are left out, so a bug keeps its signature from run to run. Which faults are
active when it occurs is partly chance, so a finding also covers the same violation under additional faults. A finding
without a fault covers nothing else: a violation under a fault may need that fault, and be another bug.

Earlier releases stored signatures without a situation. Those are *broad*: one can span several causes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from checker.verdict import Finding
from cluster import public_names
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import explanation
from fencepost.results.stored_results import results_of

NO_FAULT = "no fault"
#: The `kind` of a failure of `fencepost test`, whose cases can show several kinds of violation.
TEST_FAILURE = "test violation"
#: The same in earlier releases, which gave one signature to all the failures that they displayed as one.
BROAD_TEST_FAILURE = "test failure"
TEST_KINDS = TEST_FAILURE, BROAD_TEST_FAILURE
_SINCE = ", since build "


@dataclass(frozen=True, slots=True)
class Signature:
    claim: str
    kind: str
    faults: tuple[str, ...]
    system: str
    #: The subject's name and its adapter. Empty if the system's own client was used.
    library: str = ""
    #: What was going on, such as "leader change". Empty in the oldest signatures.
    situation: str = ""
    #: The client call and the request at fault, where they are known.
    call: str = ""
    request: str = ""
    #: Of a search's safety violation: its story or move (`needs`). Only that and the lock then make its ID.
    needs: str = ""

    @staticmethod
    def of(results: Mapping[str, Any], system: str, library: str = "") -> Signature | None:
        """Return the broad signature of the violation that `fencepost explain` shows first; None if there is none."""
        found = explanation.first_violation(results_of(results))
        return None if found is None else Signature.of_violation(*found, system, library)

    @staticmethod
    def of_violation(claim: str, finding: Finding, system: str, library: str) -> Signature:
        """Return the broad signature of a violation."""
        faults = sorted({fault.kind for fault in finding.faults if fault.took_effect})
        kind = str(finding.data.get("kind") or "violation")
        return Signature(claim, kind, tuple(faults), system, library)

    @property
    def id(self) -> str:
        """A short, stable name. The leading letter keeps YAML from reading it as a number."""
        optional = filter(None, (self.library, self.situation, self.call, self.request))
        parts = (self.claim, self.kind, *self.faults, self.system, *optional)
        if self.needs:
            parts = (self.needs, *self.lock)
        return "f" + hashlib.sha256("\n".join(parts).encode()).hexdigest()[:7]

    def dated(self, build: str) -> Signature:
        """Return the signature of another bug that needs the same, and first showed on this build."""
        return replace(self, needs=self.needs + _SINCE + build)

    @property
    def undated(self) -> Signature:
        return replace(self, needs=self.needs.partition(_SINCE)[0])

    @property
    def by_symptom(self) -> Signature:
        return replace(self, needs="")

    @property
    def lock(self) -> tuple[str, str]:
        return self.system, self.library

    @property
    def broad(self) -> bool:
        return not self.situation or self.kind == BROAD_TEST_FAILURE

    def covers(self, other: Signature) -> bool:
        """Return whether a violation with the signature `other` is another occurrence of this finding."""
        if self.needs:
            return self.id == other.id
        if not self.faults:
            return other == self
        if not self.request:  # the request belongs to one of the additional faults
            other = replace(other, call="", request="")
        return replace(other, faults=self.faults) == self and set(self.faults) <= set(other.faults)

    @property
    def when(self) -> str:
        """The circumstances for a reader, such as "during a fault (partition)"."""
        if self.needs:
            return self.needs
        at = " in ".join(filter(None, (self.request, self.call)))
        faults = ", ".join(fault for fault in self.faults if fault not in self.situation)
        situation = f"{self.situation} ({faults})" if self.situation and faults else self.situation or faults
        return ", at ".join(filter(None, (situation or NO_FAULT, at)))


def lock_of(run: RunFolder) -> tuple[str, str]:
    """Return the `system` and the `library` of a run's signatures."""
    system = str(run.section("system").get("name", ""))
    library, subject = run.section("library"), run.subject()
    adapter = str(library.get("adapter") or library.get("name") or "")
    public_names.add(system, adapter, subject.name if subject else None)  # another process may have made the run
    if subject is None or subject.kind in ("file", "server") or not (adapter or subject.kind == "image"):
        return system, adapter
    return system, f"{subject.name} via {adapter}" if adapter else subject.name
