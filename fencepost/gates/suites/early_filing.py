"""Files a suite run's bugs as they are confirmed, so that a kill or a full disk loses none.

These findings are provisional: the end of the suite run files its violations again, with all that it knows by then.
If it never gets there, the next run of the suite reports them (`findings.storage`).
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

from checker.severity import is_safety
from cluster import places
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.bug_stories import Shrinker
from fencepost.campaigns.locktest.checkpoints import Filed
from fencepost.campaigns.replays import earlier_builds
from fencepost.campaigns.replays.reduction import failed_drafts, stored
from fencepost.findings import storage, ties
from fencepost.findings.example import first_of, has_story
from fencepost.findings.finding import State
from fencepost.findings.sightings import OTHER_BUGS, STORIES, Replayed
from fencepost.gates.suites.entry_runner import entry_of
from fencepost.results.bugs.bug import Bug
from fencepost.results.evidence import SAMPLE
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import layout
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry

#: About how long the replay of a test's case takes, for each node.
CASE_S = 5


@dataclass(frozen=True, slots=True)
class EarlyFiling:
    """Writes to the directory `findings` for the suite run whose journal is named `suite`, from any process."""

    findings: Path
    suite: str
    replays: Mapping[str, Replayed] = field(default_factory=dict)

    def file(self, entries: Sequence[SuiteRun]) -> storage.Update:
        """File the violations of finished runs, and the findings that their replays have reproduced."""
        now = datetime.now(UTC).strftime(storage.TIME_FORMAT)
        return storage.update(self.findings, entries, now, self.suite, provisional=True, replays=self.replays)

    def __call__(self, checkpoint: Outcome) -> Filed:
        """File the bugs of a running test or a checked run, and return their findings. Raises OSError."""
        update = self.file([entry_of(checkpoint.folder.scenario, checkpoint, 0.0)])
        reproduced = {name for name, replay in self.replays.items() if replay.reproduced} - update.news.keys()
        told = {name for name in reproduced if has_story(RunFolder(self.findings / name))}
        names = {shown.bug_id: shown.finding for of_run in update.shown.values() for shown in of_run}
        directories = {bug: self.findings / name for bug, name in names.items()}
        earlier = _first_examples(update, names.values(), self.findings)
        return Filed({bug for bug, name in names.items() if name in told}, directories, earlier)

    def known_moves(self) -> dict[str, set[str]]:
        """Return, by scenario, the moves of the bugs that this suite run has shown. They need no further search."""
        moves: dict[str, set[str]] = {}
        for bug in storage.load(self.findings):
            if bug.last_seen.suite == self.suite:
                for scenario in bug.scenarios:
                    moves.setdefault(scenario, set()).update(bug.moves)
        return moves


@dataclass
class NewBugs:
    """The filed bugs that still need a story, or a trial of their replay. A test reduces its own."""

    #: By finding: the seconds to keep for that after the last run.
    needed_s: dict[str, float] = field(default_factory=dict)
    #: By the directory of its finding.
    _untold: dict[Path, tuple[Bug, Scenario]] = field(default_factory=dict)
    #: The same for known bugs that only a symptom has shown on changed code: the earlier builds that can test that.
    _doubted: dict[Path, dict[str, RunFolder]] = field(default_factory=dict)

    def note(self, planned: SuiteEntry, entry: SuiteRun, filed: storage.Update, findings: Path) -> None:
        """Remember the new bugs of a run that has just been filed, and those whose reduction can be continued."""
        try:
            scenario = planned.load()
        except ScenarioError:  # the file has changed since it ran
            return
        for name, bug in filed.first.items():
            is_new = filed.known[name].state is State.NEW
            if not is_new and needs_story(scenario) and is_safety(bug.claim) and findings / name not in self._untold:
                self._doubt(findings / name, bug, scenario, _first_examples(filed, [name], findings))
            if has_story(RunFolder(findings / name)) or not (is_new or (findings / name / failed_drafts.FILE).exists()):
                continue
            if needs_story(scenario):
                self._untold.setdefault(findings / name, (bug, scenario))
                self.needed_s[name] = stored.BUDGET_S if is_new else self.needed_s.get(name, 0)
            elif is_new and places.loop_factory(scenario.place) is None:
                self.needed_s[name] = SAMPLE * (CASE_S * scenario.nodes if scenario.test else entry.seconds)

    def _doubt(self, finding: Path, bug: Bug, scenario: Scenario, earlier: Mapping[str, Path]) -> None:
        """Plan to test whether a violation is the known bug. Under random faults, most bugs get the same few IDs."""
        builds = earlier_builds.at_hand(earlier, RunFolder(bug.folder)) if scenario.deployment else {}
        if finding.name in builds:
            self._untold[finding] = bug, scenario
            self._doubted[finding] = builds
            self.needed_s[finding.name] = stored.BUDGET_S

    def with_stories(self, entry: SuiteRun, shrinker: Shrinker, store: Path) -> SuiteRun:
        """Return the entry with the stories that could be found for its bugs."""
        stories = {}
        others = {}
        for finding, (bug, scenario) in self._untold.items():
            if bug.folder != entry.folder:
                continue
            builds = self._doubted.get(finding, {})
            with shrinker.interrupts.deferred(store):
                story = shrinker.before(builds).story(
                    bug, scenario, finding, lambda name: layout.create(store, name, link=False).path
                )
                if isinstance(story, str):
                    continue
                needs = shrinker.needs_of(bug, story.scenario, builds, store)
            if finding.name in needs.passes_beside:
                others[bug.signature.id] = asdict(needs)
            if story.finding.claim == bug.claim:
                stories[bug.signature.id] = str(story.outcome.folder.path)
                continue
            with contextlib.suppress(OSError):  # the final filing reports a full disk
                story.lend_to(RunFolder(bug.folder))
        results = {**(entry.results or {}), "run": {**entry.run, STORIES: stories, OTHER_BUGS: others}}
        return replace(entry, results=results) if stories or others else entry


def _first_examples(update: storage.Update, names: Iterable[str], findings: Path) -> dict[str, Path]:
    """Return `Filed.earlier` for the locks of these findings."""
    locks = {update.known[name].signature.lock for name in names}
    return {
        name: first_of(findings / name)
        for name, bug in update.known.items()
        if bug.signature.lock in locks and ties.applies_to(bug) and not (bug.first.provisional or bug.is_closed)
    }


def needs_story(scenario: Scenario) -> bool:
    """Return whether a scenario replays only by chance. A script is a story already, and a simulation is exact."""
    is_random = scenario.test is None and not scenario.workload.steps
    return is_random and places.loop_factory(scenario.place) is None and stored.applies_to(scenario)
