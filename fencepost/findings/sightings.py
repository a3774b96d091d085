"""What one run of a suite says about findings: which violations it shows, and which it would have shown."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

import msgspec

from checker import Verdict
from checker.claims.catalog import rank
from checker.explain.finding_messages import FINDINGS_MAX
from checker.severity import proves_itself, worst_first
from cluster.code_identity import build_digests, without_aliases
from fencepost.basics.atomic_files import document
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import accepted, replay_record
from fencepost.findings.finding import StoryRun, SuiteRunCounts, TrackedBug
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import TEST_KINDS, Signature, lock_of
from fencepost.results.of_run import below_floor
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.provenance import containers
from fencepost.scenario.reader import read_if_intact

COMMIT_DIGITS = 12
#: In the `run` section of a replay's results: the ID of the finding that it replays.
REPLAY = "replay_of"
#: In the same section: the other claims that the replay violated often enough to be filed.
CONFIRMED = "confirmed"
#: In the same section: the directory of the story that a violation was reduced to, by its bug ID.
STORIES = "stories"
#: In the same section, by a known bug ID: the `Needs` of a violation whose story passes on that bug's first build.
OTHER_BUGS = "other_bugs"
#: Runs with these statuses are evidence of whether a bug still exists.
_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.COVERAGE})


@dataclass(frozen=True)
class Sighting:
    """A suite's entry that has a run directory. `place` is its position among the entries.

    For a failure of a test, `run` is its example, `part` its position in the test, and `bug` identifies its entry.
    """

    place: int
    entry: SuiteRun
    run: RunFolder
    part: int = 0
    bug: tuple[int, str] | None = None
    #: Whether the faults were not chosen to isolate a cause.
    by_chance: bool = True

    @cached_property
    def lock(self) -> tuple[str, str]:
        """The system and the library."""
        return lock_of(self.run)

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

    @cached_property
    def story(self) -> StoryRun | None:
        """Its story, if it is one of the suite's own."""
        digest = "" if self.bug or self.is_replay else replay_record.story_of(self.run)
        return StoryRun(self.entry.name, digest, self.content or self.build, self.settings) if digest else None

    def has_code(self, build: str, settings: str) -> bool:
        return build in self._builds and settings == self.settings

    def has_code_that_showed(self, finding: TrackedBug) -> bool:
        if any(tally.has_bug and tally.code == (self.build, self.settings) for tally in finding.record):
            return True
        return any(night.seen and self.has_code_of(night) for night in finding.nights)

    def has_code_of(self, night: SuiteRunCounts) -> bool:
        """Return whether this run tested what an earlier suite run did."""
        if night.settings:
            return self.has_code(night.build, night.settings) or self.has_code(night.content, night.settings)
        # Earlier releases stored no settings, and the oldest no build either.
        release, revision, _ = accepted.newest([self.run])
        builds = self._builds
        same_build = night.build in builds if night.build else (night.version, night.revision) == (release, revision)
        return same_build and night.commit in ("", commit_of(self.run))

    @property
    def is_replay(self) -> bool:
        return self.bug is None and REPLAY in self.entry.run

    def seen(self) -> Iterator[tuple[Sighting, Bug]]:
        """Yield each violation that is to be filed, with the run that shows it."""
        bugs = stored_bugs.read(self.run, self.entry.results) if self.entry.status is Status.VIOLATION else []
        if not self._test:
            yield from ((self, violation) for violation in self._to_file([part for bug in bugs for part in bug.parts]))
            return
        parts = [(bug, part) for bug in bugs for part in bug.parts]
        for number, (bug, part) in enumerate(parts):
            example = RunFolder(part.folder)
            yield Sighting(self.place, self.entry, example, number, (self.place, bug.id), part.is_searched), part

    def _to_file(self, shown: list[Bug]) -> list[Bug]:
        shown = [violation for violation in shown if violation.claim not in self.entry.expected_violations]
        # The first violation of a finding becomes its example and its story.
        shown = sorted(shown, key=lambda violation: (violation.repeat, rank(violation.claim)))
        if self.is_replay:
            confirmed = self.entry.run.get(CONFIRMED, ())
            return [violation for violation in shown if proves_itself(violation.claim) or violation.claim in confirmed]
        if (case := self._reproduced()) is None or all(violation.claim != case.claim for violation in shown):
            return list(map(self._by_story, shown))
        return [_as_in_the_test(violation, case) for violation in shown]

    def _by_story(self, violation: Bug) -> Bug:
        """Return the violation with the ID of its story, if that has shown its usual ID to be another bug's."""
        if (found := self.entry.run.get(OTHER_BUGS, {}).get(violation.signature.id)) is None:
            return violation
        needs = msgspec.convert(found, Needs)
        signature = replace(violation.signature, needs=needs.story)
        return replace(violation, signature=signature, needs=needs, former=(violation.signature, *violation.former))

    def story_of(self, violation: Bug) -> tuple[Sighting, Bug] | None:
        """Return the run of the story that a violation was reduced to, and the violation there; None without one."""
        if (folder := self.entry.run.get(STORIES, {}).get(violation.signature.by_symptom.id)) is None:
            return None
        run = RunFolder(Path(folder))
        evidence = stored_bugs.evidence(run, violation.claim)
        return replace(self, run=run), replace(violation, evidence=evidence)

    def ran_scenario_of(self, finding: TrackedBug) -> bool:
        """Return whether this run exercised a scenario that has shown the finding, on the same lock."""
        entry = self.entry
        exercised = entry.status in _VERDICTS and not below_floor(entry.checked) and not entry.planted
        return exercised and entry.name in finding.scenarios and self.lock[1] == finding.signature.library

    def would_show(self, finding: TrackedBug) -> bool:
        """Return whether the finding would have been noticed here: its claim was judged, and no violation left out."""
        if finding.repeatable and not self._test and self._reproduced() not in finding.signatures:
            return False  # random faults seldom hit what a script aims at
        if any(self._test.get(omitted) for omitted in ("left_out", "unsupported")):
            return False
        if self._test.get("failures"):
            findings = (found for claim in self.entry.checked.claims.values() for found in claim.findings)
            return all(found.verdict is not Verdict.UNKNOWN for found in findings)
        claim = ((self.entry.results or {}).get("claims") or {}).get(finding.signature.claim) or {}
        judged = claim.get("verdict") in (Verdict.VALID, Verdict.INVALID)
        return judged and (claim["verdict"] == Verdict.VALID or len(claim["findings"]) < FINDINGS_MAX)

    @cached_property
    def _test(self) -> dict[str, Any]:
        return document(self.run.test)

    def _reproduced(self) -> Signature | None:
        """Return the signature of the `fencepost test` failure whose stored example this run reproduces, if any."""
        if self.entry.file == (stored := RunFolder(self.entry.file.parent)).repro:
            with contextlib.suppress(KeyError, TypeError, ValueError):
                finding = TrackedBug.parse(document(stored.path / "finding.json"))
                signature = finding.example_signature
                if signature.kind in TEST_KINDS and (signature.system, signature.library) == self.lock:
                    return signature
        return None


@dataclass(frozen=True, slots=True)
class Replayed:
    """`run` is the run that reproduced the bug, or else the last. `reason` says why it neither failed nor passed."""

    run: Sighting | None = None
    reproduced: bool = False
    passed: bool = False
    reason: str = ""
    #: Whether the scenario no longer tests what the bug violates.
    withdrawn: bool = False
    #: Whether any run that shows the bug is a better example: this one is outdated, or may be unable to show it.
    is_unfit: bool = False
    #: If it passed: its clean runs, and the rate that they rule out.
    proof: str = ""

    def fixes(self, finding: TrackedBug) -> bool:
        """Return whether the replay passed on code that has never shown the bug."""
        return self.passed and self.run is not None and not self.run.has_code_that_showed(finding)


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
    repro = read_if_intact(run.repro)
    parts = containers.settings(run), commit, packages, repro and repro.mutant
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]


def commit_of(run: RunFolder) -> str | None:
    """Return the commit of a run's subject or, since an image has none, of the adapter in its repository."""
    shipped = run.section("library").get("shipped")
    parts = (run.subject(), *(one for one in run.components() if not (shipped and one.kind == "file")))
    for one in parts:
        if one is not None and one.commit:
            return one.commit[:COMMIT_DIGITS] + " with uncommitted changes" * one.modified
    return None


def _as_in_the_test(violation: Bug, signature: Signature) -> Bug:
    """Return a violation of a reproduced case as its test reports it, which is by the case's worst claim."""
    claim = violation.signature.claim
    if claim == signature.claim:
        return replace(violation, signature=signature, repeat=False, follows=None, marks=())
    return replace(violation, repeat=True) if worst_first(claim) > worst_first(signature.claim) else violation
