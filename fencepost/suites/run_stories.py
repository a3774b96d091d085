"""Reduces the new bugs of a suite's scenario runs to short stories, after its last run. A test reduces its own."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from cluster import places
from fencepost.evidence import SAMPLE
from fencepost.findings import storage
from fencepost.findings.example import has_story
from fencepost.findings.finding import State
from fencepost.findings.sightings import STORIES
from fencepost.replays.reduction import failed_drafts, stored
from fencepost.results.bug import Bug
from fencepost.run_folder import RunFolder
from fencepost.runs.results import stored_bugs
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.store import layout
from fencepost.stored_results import finding_of

#: About how long the replay of a test's case takes, for each node.
CASE_S = 5


class _Bug(NamedTuple):
    scenario: Scenario
    run: RunFolder
    violation: Bug
    finding: Path
    is_new: bool


@dataclass
class RunStories:
    store: Path
    say: Callable[[str], object]
    jobs: int = 1
    interrupted: bool = False
    #: The first violation of each new finding, by the finding's ID.
    _bugs: dict[str, _Bug] = field(default_factory=dict)

    #: The seconds for trying the replay of each new finding that gets no story.
    _trials_s: dict[str, float] = field(default_factory=dict)

    @property
    def needed_s(self) -> float:
        return stored.BUDGET_S * sum(bug.is_new for bug in self._bugs.values()) + sum(self._trials_s.values())

    def note(self, planned: SuiteEntry, entry: Entry, filed: storage.Update, findings: Path) -> None:
        """Remember the new bugs of a run that has just been filed, and those whose reduction can be continued."""
        shown = (filed.known[violation.finding] for of_run in filed.shown.values() for violation in of_run)
        due = (bug for bug in shown if bug.state is State.NEW or (findings / bug.id / failed_drafts.FILE).exists())
        untold = [bug for bug in due if not has_story(RunFolder(findings / bug.id))]
        if not untold or entry.folder is None:
            return
        try:
            scenario = planned.load()
        except ScenarioError:  # the file has changed since it ran
            return
        if not needs_story(scenario):
            if places.loop_factory(scenario.place) is None:
                run_s = CASE_S * scenario.nodes if scenario.test else entry.seconds
                self._trials_s |= {finding.id: SAMPLE * run_s for finding in untold if finding.state is State.NEW}
            return
        run = RunFolder(entry.folder)
        for violation in (part for bug in stored_bugs.read(run, entry.results) for part in bug.parts):
            for finding in untold:
                if finding.id_of(violation.signature) and not violation.repeat:
                    self._bugs.setdefault(
                        finding.id, _Bug(scenario, run, violation, findings / finding.id, finding.state is State.NEW)
                    )

    def added_to(self, entries: Sequence[Entry], left_s: float) -> Iterator[Entry]:
        """Yield the entries, each with the stories that could be found for its bugs within `left_s` seconds."""
        until = time.monotonic() + left_s
        for entry in entries:
            bugs = (bug for bug in self._bugs.values() if bug.run.path == entry.folder)
            stories = {bug.violation.signature.id: story for bug in bugs if (story := self._reduce(bug, until))}
            results = {**(entry.results or {}), "run": {**entry.run, STORIES: stories}}
            yield replace(entry, results=results) if stories else entry

    def _reduce(self, bug: _Bug, until: float) -> str | None:
        """Return the directory of a run of the bug's story; None if the original run stays its example."""
        if self.interrupted or time.monotonic() >= until:
            return None
        signature = bug.violation.signature
        self.say(f"shrinking {signature.id} to a short story, on fresh clusters")
        base = replace(bug.scenario, name=f"story.{signature.id}")
        until = min(until, time.monotonic() + stored.BUDGET_S)
        violation = finding_of(bug.violation.evidence, signature.claim)
        failed = failed_drafts.FailedDrafts(bug.finding)
        reduction = stored.Reduction(base, violation, until, lambda line: self.say(f"  {line}"), failed, self.jobs)
        example = None
        try:
            with reduction.guarded():
                story = reduction.of(
                    bug.run, bug.run.path, lambda: layout.create(self.store, base.name, link=False).path
                )
                if story is not None and story.finding.claim != signature.claim:
                    story.lend_to(bug.run)
                elif story is not None:
                    example = str(story.outcome.folder.path)
        except KeyboardInterrupt:
            self.interrupted = True
        self.interrupted |= reduction.signal is not None
        return example


def needs_story(scenario: Scenario) -> bool:
    """Return whether a scenario replays only by chance. A script is a story already, and a simulation is exact."""
    is_random = scenario.test is None and not scenario.workload.steps
    return is_random and places.loop_factory(scenario.place) is None and stored.applies_to(scenario)
