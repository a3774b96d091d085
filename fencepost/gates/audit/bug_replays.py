"""Replays the baseline's bugs on the subject. A suite that passes may simply have missed them.

The audit keeps each story, so that the next one replays it too: an open question stays, and a fix is tested again.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from msgspec import structs
from rich.console import Console

from cluster.code_identity import Subject, build_digests
from fencepost.basics import audit_folder
from fencepost.basics.exits import Exit, UserError
from fencepost.campaigns import replays, run_or_test
from fencepost.campaigns.replays import edits, reports
from fencepost.gates.audit.baseline import Report
from fencepost.gates.audit.earlier_bugs import EarlierBug, Fate
from fencepost.gates.suites import finding_replays
from fencepost.gates.suites.comparison import Row
from fencepost.gates.suites.entry_runner import entry_of
from fencepost.runs.analysis import repro_file, tables
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import index
from fencepost.scenario import Scenario, ScenarioError, read
from fencepost.scenario.reproduces import Reproduces

STORIES = "earlier-bugs"


@dataclass
class BugReplays:
    """`scenarios` are the suite's, with the subject. `entries` are the runs that fail the audit as the suite's do."""

    out: Path
    subject: Subject
    scenarios: Sequence[Scenario]
    console: Console
    interrupted: bool = False
    bugs: list[EarlierBug] = field(default_factory=list)
    entries: list[SuiteRun] = field(default_factory=list)

    def add(self, report: Report) -> None:
        story_file = f"{STORIES}/{len(self.bugs) + 1}.yaml"
        bug = structs.replace(report.bug, story=story_file, fate=Fate.NOT_SEEN)
        earlier_runs = self._runs()
        try:
            story = read(report.file)
            wanted = replays.wanted(story, report.entry)
            wanted = wanted and replace(wanted, promises=bug.promises)
            evidence = replace(reports.evidence(story, wanted or Reproduces()), clean=0)
            # The next audit has only the file. If this replay has never failed, that must say so.
            story = replace(story, reproduces=wanted and wanted.with_rate(evidence.failures, max(1, evidence.chances)))
            (self.out / STORIES).mkdir(exist_ok=True)
            repro_file.write(self.out / story_file, story)
            followed = self._followed(bug, story, report.file)
            # One run is a regression test. More are needed only to show that a bug is gone.
            bug = self._replay(bug, story, followed, times=1 if report.bug.fate is Fate.FIXED else None)
        except (ScenarioError, UserError) as problem:
            bug = structs.replace(bug, reason=f"not replayed: {problem}")
        except KeyboardInterrupt:
            self._interrupt()
            bug = structs.replace(bug, reason="its replay was interrupted")
        # A replay does not list the runs of a case that other cases have replaced.
        runs = tuple(run for run in self._runs() if run not in earlier_runs)
        self.bugs.append(structs.replace(bug, runs=runs))

    def applied_to(self, row: Row) -> Row:
        """Return a scenario's comparison, in which bugs are fixed only if all of their replays say so."""
        gone = (*row.fixed, *row.unseen)
        if {bug.fate for bug in self.bugs if bug.scenario == row.scenario} == {Fate.FIXED}:
            return replace(row, fixed=gone, unseen=())
        return replace(row, fixed=(), unseen=gone)

    def _runs(self) -> list[str]:
        return [run.folder for run in reversed(index.runs(self.out / audit_folder.RUNS, keep=False))]

    def _followed(self, bug: EarlierBug, story: Scenario, file: Path) -> edits.Followed:
        """Return the story as today's suite has it, and keep its origin for the next audit. Raises UserError."""
        origin = edits.origin_of(file)
        if origin is not None:
            repro_file.write(edits.origin_file(self.out / bug.story), origin)
        current = self._counterpart(bug, story)
        if current.name != bug.scenario:  # it only supplies the code
            return edits.Followed(edits.on_code_of(story, current))
        return edits.follow(story, origin, current)

    def _replay(self, bug: EarlierBug, story: Scenario, followed: edits.Followed, times: int | None) -> EarlierBug:
        if self.interrupted:
            raise UserError("the audit was interrupted")
        if (scenario := followed.scenario) is None:
            return _withdrawn(bug, followed.edit)
        self.console.print(tables.row("replaying", bug.sentence), soft_wrap=True)
        began_s = time.monotonic()
        replay = run_or_test.replay(scenario, self.out / audit_folder.RUNS, times=times)
        if times and replay.exit is Exit.COVERAGE:  # only a whole replay repeats a run whose situation did not occur
            replay = run_or_test.replay(scenario, self.out / audit_folder.RUNS)
        failed = [outcome for outcome in replay.outcomes if outcome.exit in (Exit.VIOLATED, Exit.HARNESS)]
        each_s = (time.monotonic() - began_s) / len(replay.outcomes)
        self.entries += (entry_of(Path(bug.story), outcome, each_s) for outcome in failed)
        if replay.signal or replay.stopped:
            self._interrupt()
        if replay.seen and not (replay.conclusion or followed.edit) and (known := story.reproduces) is not None:
            rate = known.with_rate(known.seen + replay.seen, known.runs + replay.seen + replay.clean)
            repro_file.write(self.out / bug.story, replace(story, reproduces=rate))
        fate, reason = self._fate(bug, replay)
        if (edit := followed.edit or replay.withdrawn) and fate is not Fate.REPRODUCED:
            return _withdrawn(bug, edit)
        return structs.replace(bug, fate=fate, reason=reason)

    def _interrupt(self) -> None:
        self.interrupted = True
        self.entries.append(SuiteRun(Path(STORIES), STORIES, Status.NOT_RUN, "the replays ended early"))

    def _counterpart(self, bug: EarlierBug, story: Scenario) -> Scenario:
        """Return the suite's scenario that tests the same lock as the story. Raises UserError."""
        named = [scenario for scenario in self.scenarios if scenario.name == bug.scenario]
        alike = [scenario for scenario in self.scenarios if _lock(scenario) == _lock(story)]
        if not (named or alike):
            raise UserError("no entry of this suite tests its lock")
        return max(named or alike, key=lambda scenario: finding_replays.likeness(story, scenario))

    def _fate(self, bug: EarlierBug, replay: replays.Replay) -> tuple[Fate, str]:
        reason = replay.proof
        components = replay.outcomes[-1].folder.components()
        if replay.seen and not replay.conclusion:  # cases that replace the bug's own can fail for any reason
            return Fate.REPRODUCED, reason
        if replay.exit is not Exit.VALID:
            return Fate.NOT_SEEN, reason
        if not finding_replays.passed(replay):
            return Fate.NOT_SEEN, f"now a known limit: {', '.join(replay.known_limits)}"
        if all(component.sha256 != self.subject.sha256 for component in components):
            return Fate.NOT_SEEN, f"{reason}, but the replay did not use {self.subject.release}"
        if not {bug.build, bug.source}.isdisjoint(build_digests(components)):
            return Fate.NOT_SEEN, f"{reason}, but the code is the same"
        return Fate.FIXED, reason


def _withdrawn(bug: EarlierBug, edit: str) -> EarlierBug:
    return structs.replace(bug, reason=f"no longer checked: {edit}", withdrawn=True)


def _lock(scenario: Scenario) -> tuple[object, ...]:
    return scenario.library, scenario.system, scenario.deployment is None
