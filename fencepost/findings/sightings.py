"""What one run of a suite says about findings: which violations it shows, and which it would have shown."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from checker import Verdict
from checker.claims import asserted, log_messages
from checker.explain.finding_messages import FINDINGS_MAX
from checker.history import Event, History, HistoryError, read
from checker.severity import is_safety, proves_itself, worst_first
from cluster.code_identity import build_digests, without_aliases
from fencepost import scenario as scenarios
from fencepost.atomic_files import document
from fencepost.diagnosis.clusters import diagnose
from fencepost.diagnosis.mistakes import UNREPLICATED
from fencepost.exits import UserError
from fencepost.findings import accepted
from fencepost.findings.finding import Finding, SuiteRunCounts
from fencepost.findings.lock_tests import FailureRecord
from fencepost.report import bug_entry, explanation
from fencepost.report.run_entries import LibraryRun
from fencepost.results import bug_marks, violations
from fencepost.results.bug import Bug
from fencepost.results.signature import TEST_KINDS, Signature, lock_of
from fencepost.run_folder import RunFolder
from fencepost.runs.provenance import containers
from fencepost.runs.results.caveats import below_floor
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.runs.results.stored_run import StoredRun
from fencepost.stored_results import finding_of, results_of
from nemesis.kinds import RANDOM
from workloads.spec import Step

#: The result of `fencepost test`, whose module imports this package.
TEST_FILE = "test.json"
COMMIT_DIGITS = 12
#: Selects only the basic checks of a test. Their own name, "try", is part of every "retry" too.
BASIC_CHECKS = "basic-checks"
#: In the `run` section of a replay's results: the ID of the finding that it replays.
REPLAY = "replay_of"
#: In the same section: the other claims that the replay violated often enough to be filed.
CONFIRMED = "confirmed"
#: In the same section: the directory of the story that a violation was reduced to, by its bug ID.
STORIES = "stories"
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

    @property
    def bug(self) -> tuple[str, str] | None:
        """Identifies the entry of a test that this failure is part of."""
        return (self.failure.test, self.failure.bug) if self.failure is not None and self.failure.bug else None

    @property
    def by_chance(self) -> bool:
        """Whether its violations come from a run whose faults were not chosen to isolate a cause."""
        return self.failure is None or RANDOM in self.failure.signature.faults

    @cached_property
    def build(self) -> str:
        """A digest of all the code that the run used. The subject alone may be a dependency of the user's lock."""
        return build_digests(self.run.components())[0]

    @cached_property
    def settings(self) -> str:
        return _settings(self.run)

    @cached_property
    def _builds(self) -> set[str]:
        return {self.build, *build_digests(self.run.components())}

    @property
    def content(self) -> str:
        """Like `build`, but by the layers of its images: two commits can build the same one."""
        digest = build_digests(self.run.components())
        return "" if digest[2] == digest[0] else digest[2]

    def has_code_that_showed(self, finding: Finding) -> bool:
        if any(tally.has_bug and tally.code == (self.build, self.settings) for tally in finding.record):
            return True
        return any(night.seen and self.has_code_of(night) for night in finding.nights)

    def has_code_of(self, night: SuiteRunCounts) -> bool:
        """Return whether this run tested what an earlier suite run did."""
        if night.settings:
            return night.settings == self.settings and not self._builds.isdisjoint([night.build, night.content])
        # Earlier releases stored no settings, and the oldest no build either.
        release, revision, _ = accepted.newest([self.run])
        builds = self._builds
        same_build = night.build in builds if night.build else (night.version, night.revision) == (release, revision)
        return same_build and night.commit in ("", commit_of(self.run))

    @property
    def is_replay(self) -> bool:
        return self.failure is None and REPLAY in self.entry.run

    @cached_property
    def steps(self) -> Sequence[Step]:
        """The steps of its story, if one of them has failed its `expect`."""
        if asserted.CLAIM in results_of(self.entry.results).violated:
            with contextlib.suppress(UserError, scenarios.ScenarioError):
                return StoredRun(self.run).scenario.workload.steps or ()
        return ()

    def events(self) -> Sequence[Event]:
        """Read the history; it is empty if there is none. It is not cached, because a suite has many."""
        try:
            return read(self.run.history).events
        except (HistoryError, OSError):
            return ()

    def violations(self) -> list[Bug]:
        if self.entry.status is not Status.VIOLATION:
            return []
        results = self.entry.results or {}
        if (failure := self.failure) is not None:
            evidence = _evidence(results, failure.signature.claim)
            return [
                Bug(
                    bug_entry.BugEntry(failure.signature.claim, ""),
                    failure.signature,
                    failure.former,
                    evidence,
                    marks=failure.marks,
                )
            ]
        events = self.events()
        shown = violations.of_run(results, events, *self.lock, self.steps)
        if self.lock[1] and events:
            library_run = LibraryRun(events, StoredRun(self.run).wire)
            shown = [_marked(violation, library_run) for violation in shown]
        if self.is_replay:
            entries = bug_entry.read(self.run.path)
            proven = filter(proves_itself, (violation.signature.claim for violation in shown))
            claims = {*proven, *self.entry.run.get(CONFIRMED, ())}
            return [_diagnosed(violation, entries) for violation in shown if violation.signature.claim in claims]
        if (case := self._reproduced()) is None or all(one.signature.claim != case.claim for one in shown):
            return list(self._with_diagnoses(shown, History.of(events))) if events else shown
        return [_as_in_the_test(one, case) for one in shown]

    def _with_diagnoses(self, shown: Sequence[Bug], history: History) -> Iterator[Bug]:
        """Yield the violations, a cluster's unsafe ones with their diagnosis. Which check notices a bug is chance."""
        promises = StoredRun(self.run).diagnosis_options.promises
        for violation in shown:
            claim = violation.signature.claim
            mistakes = {mark.what for mark in violation.marks if mark.basis is bug_marks.Basis.MISTAKE}
            is_of_client = bool(mistakes - {UNREPLICATED})
            applies = is_safety(claim) and not violation.repeat and not is_of_client
            found = diagnose(finding_of(violation.evidence, claim), history, promises) if applies else None
            marks = [bug_marks.of_diagnosis(claim, found.name, found.cause)] if found else []
            yield replace(violation, marks=(*violation.marks, *marks))

    def story_of(self, violation: Bug) -> tuple[Sighting, Bug] | None:
        """Return the run of the story that a violation was reduced to, and the violation there; None without one."""
        if (folder := self.entry.run.get(STORIES, {}).get(violation.signature.id)) is None:
            return None
        run = RunFolder(Path(folder))
        evidence = _evidence(document(run.results), violation.signature.claim)
        return replace(self, run=run), replace(violation, evidence=evidence)

    def ran_scenario_of(self, finding: Finding) -> bool:
        """Return whether this run exercised a scenario that has shown the finding, on the same lock."""
        entry = self.entry
        exercised = entry.status in _VERDICTS and not below_floor(entry.results) and not entry.planted
        return exercised and entry.name in finding.scenarios and self.lock[1] == finding.signature.library

    def would_show(self, finding: Finding) -> bool:
        """Return whether the finding would have been noticed here: its claim was judged, and no violation left out."""
        if finding.repeatable and not self._test and self._reproduced() not in finding.signatures:
            return False  # random faults seldom hit what a script aims at
        if any(self._test.get(omitted) for omitted in ("left_out", "unsupported")):
            return False
        if self.failure is not None:
            return self.failure.complete
        claim = ((self.entry.results or {}).get("claims") or {}).get(finding.signature.claim) or {}
        judged = claim.get("verdict") in (Verdict.VALID, Verdict.INVALID)
        return judged and (claim["verdict"] == Verdict.VALID or len(claim["findings"]) < FINDINGS_MAX)

    @cached_property
    def _test(self) -> dict[str, Any]:
        """The result of the `fencepost test` that this is, or is a failure of. Empty for another run."""
        folder = self.run.path if self.failure is None else self.run.path.parent.parent / self.failure.test
        return document(folder / TEST_FILE)

    def _reproduced(self) -> Signature | None:
        """Return the signature of the `fencepost test` failure whose stored example this run reproduces, if any."""
        if self.entry.file == (stored := RunFolder(self.entry.file.parent)).repro:
            with contextlib.suppress(KeyError, TypeError, ValueError):
                finding = Finding.parse(document(stored.path / "finding.json"))
                signature = finding.example_signature
                if signature.kind in TEST_KINDS and (signature.system, signature.library) == self.lock:
                    return signature
        return None


def have_same_code(first: RunFolder, second: RunFolder) -> bool:
    """Return whether two runs are known to have tested the same code with the same settings."""

    def setup(run: RunFolder) -> tuple[object, ...]:
        servers = [part.release for part in without_aliases(run.components()) if part.kind == "server"]
        return _settings(run), servers, run.section("library").get("promises")

    old, new = first.components(), second.components()
    return bool(old) and not set(build_digests(old)).isdisjoint(build_digests(new)) and setup(first) == setup(second)


def _settings(run: RunFolder) -> str:
    """Return a digest of what can fix a bug without changing the build, such as a container's environment."""
    commit = commit_of(run) if containers.mounts_unknown_code(run) else None
    packages = sorted((run.section("library").get("packages") or {}).items())
    mutant = None
    with contextlib.suppress(scenarios.ScenarioError):
        mutant = scenarios.read(run.repro).mutant
    parts = containers.settings(run), commit, packages, mutant
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]


def commit_of(run: RunFolder) -> str | None:
    """Return the commit of a run's subject or, since an image has none, of the adapter in its repository."""
    shipped = run.section("library").get("shipped")
    parts = (run.subject(), *(one for one in run.components() if not (shipped and one.kind == "file")))
    for one in parts:
        if one is not None and one.commit:
            return one.commit[:COMMIT_DIGITS] + " with uncommitted changes" * one.modified
    return None


def _evidence(results: Mapping[str, Any], claim: str) -> Mapping[str, Any]:
    """Return the finding behind a test's failure. The checker leaves a wait that ran out undecided."""
    if (found := explanation.first_violation(results, claim)) is not None:
        return found[1]
    undecided = results_of(results).claims.get(claim)
    if undecided is None or not undecided.findings:
        return {}
    return replace(undecided.findings[0], verdict=Verdict.INVALID).to_dict()


def _marked(violation: Bug, evidence: LibraryRun) -> Bug:
    blame = evidence.blame(finding_of(violation.evidence, violation.signature.claim))
    return violation if blame is None else replace(violation, marks=tuple(bug_marks.of_violation(blame)))


def _diagnosed(violation: Bug, entries: Sequence[bug_entry.BugEntry]) -> Bug:
    if violation.signature.claim == log_messages.CLAIM:  # the other entries of this claim are other bugs
        return violation
    own = (entry for entry in entries if entry.claim == violation.signature.claim and entry.diagnosis)
    marks = (bug_marks.of_diagnosis(entry.claim, entry.diagnosis, entry.cause) for entry in own)
    return replace(violation, marks=(*violation.marks, *marks))


def _as_in_the_test(violation: Bug, signature: Signature) -> Bug:
    """Return a violation of a reproduced case as its test reports it, which is by the case's worst claim."""
    claim = violation.signature.claim
    if claim == signature.claim:
        return replace(violation, signature=signature, repeat=False, follows=None, marks=())
    return replace(violation, repeat=True) if worst_first(claim) > worst_first(signature.claim) else violation
