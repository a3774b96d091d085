"""What one run of a suite says about findings: which violations it shows, and which it would have shown."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from checker import Verdict
from checker.explain.finding_messages import FINDINGS_MAX
from checker.history import Event, HistoryError, read
from checker.severity import worst_first
from fencepost.atomic_files import document
from fencepost.findings import violations
from fencepost.findings.finding import Finding
from fencepost.findings.lock_tests import FailureRecord
from fencepost.findings.signature import TEST_KINDS, Signature, lock_of
from fencepost.findings.violations import Violation
from fencepost.report import explanation
from fencepost.run_folder import RunFolder
from fencepost.runs.results.caveats import below_floor
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry

#: The result of `fencepost test`, whose module imports this package.
TEST_FILE = "test.json"
#: Runs with these statuses are evidence of whether a bug still exists.
_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.COVERAGE})


@dataclass(frozen=True)
class Sighting:
    """A suite's entry that has a run directory. `place` is its position among the entries."""

    place: int
    entry: Entry
    run: RunFolder

    @cached_property
    def lock(self) -> tuple[str, str]:
        """The system and the library."""
        return lock_of(self.run)

    @cached_property
    def failure(self) -> FailureRecord | None:
        return FailureRecord.of(self.entry)

    @property
    def trial(self) -> int | str:
        """Identifies what counts as one run: the failures of one `fencepost test` share it."""
        return self.place if self.failure is None else self.failure.test

    def events(self) -> Sequence[Event]:
        """Read the history; it is empty if there is none. It is not cached, because a suite has many."""
        try:
            return read(self.run.history).events
        except (HistoryError, OSError):
            return ()

    def violations(self) -> list[Violation]:
        if self.entry.status is not Status.VIOLATION:
            return []
        results = self.entry.results or {}
        if (failure := self.failure) is not None:
            found = explanation.first_violation(results, failure.signature.claim)
            return [Violation(failure.signature, failure.former, {} if found is None else found[1])]
        shown = violations.of_run(results, self.events(), *self.lock)
        if (case := self._reproduced()) is None or all(one.signature.claim != case.claim for one in shown):
            return shown
        return [_as_in_the_test(one, case) for one in shown]

    def ran_scenario_of(self, finding: Finding) -> bool:
        """Return whether this run exercised a scenario that has shown the finding, on the same lock."""
        entry = self.entry
        exercised = entry.status in _VERDICTS and not below_floor(entry.results) and not entry.planted
        return exercised and entry.name in finding.scenarios and self.lock[1] == finding.signature.library

    def would_show(self, finding: Finding) -> bool:
        """Return whether the finding would have been noticed here: its claim was judged, and no violation left out."""
        if self.failure is not None:
            return self.failure.complete
        claim = ((self.entry.results or {}).get("claims") or {}).get(finding.signature.claim) or {}
        judged = claim.get("verdict") in (Verdict.VALID, Verdict.INVALID)
        return judged and (claim["verdict"] == Verdict.VALID or len(claim["findings"]) < FINDINGS_MAX)

    def left_out(self, example: RunFolder) -> bool:
        """Return whether this is a test that lacked the time for the case of a finding's `example`."""
        folder = self.run.path if self.failure is None else self.run.path.parent.parent / self.failure.test
        if not (test := document(folder / TEST_FILE)).get("left_out"):
            return False
        # A basic check has no run of its own, so its example is the whole test.
        ran = {case["name"] if case["folder"] else self.entry.name for case in test["cases"]}
        return document(example.record).get("name") not in ran

    def _reproduced(self) -> Signature | None:
        """Return the signature of the `fencepost test` failure whose stored example this run reproduces, if any."""
        if self.entry.file == (stored := RunFolder(self.entry.file.parent)).repro:
            with contextlib.suppress(KeyError, TypeError, ValueError):
                signature = Finding.parse(document(stored.path / "finding.json")).signature
                if signature.kind in TEST_KINDS and (signature.system, signature.library) == self.lock:
                    return signature
        return None


def _as_in_the_test(violation: Violation, signature: Signature) -> Violation:
    """Return a violation of a reproduced case as its test reports it, which is by the case's worst claim."""
    claim = violation.signature.claim
    if claim == signature.claim:
        return replace(violation, signature=signature, repeat=False, follows=None)
    return replace(violation, repeat=True) if worst_first(claim) > worst_first(signature.claim) else violation
