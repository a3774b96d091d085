"""Gives each bug that a test, a search or a suite has found in a cluster a short story, which becomes its example.

The stories are tried after the last run, so that neither disturbs the other's timing. The run that found a bug stays
in its own directory. A test's bug keeps its ID, and a search's safety violation is named after its story.

Beside a suite's known bugs, each move or fault that is not yet tied to one needs its own evidence (`findings.ties`): a
story, and its result on the earlier builds.
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path

from msgspec.structs import replace

import checker
from checker.grouping import grouped
from checker.severity import gravity
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.attempt import headline
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.campaigns.replays import earlier_builds, edits
from fencepost.campaigns.replays.earlier_builds import Comparison
from fencepost.campaigns.replays.reduction import stored
from fencepost.campaigns.replays.reduction.failed_drafts import FailedDrafts
from fencepost.campaigns.replays.reduction.stored import BUDGET_S, Reduced, Reduction
from fencepost.results.bugs import needs
from fencepost.results.bugs.bug import NO_EVIDENCE, Bug
from fencepost.results.bugs.needs import Needs
from fencepost.results.diagnosis import clusters, facts, mistakes
from fencepost.results.entries import bug_entry
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import Scenario
from fencepost.scenario.reader import read_if_intact
from fencepost.scenario.reproduces import Reproduces

#: The share of its remaining time that a test gives up for stories, once it has found a bug that needs one.
SHARE = 0.4
#: Beside known bugs it gives up at least this many seconds for each violation, which without evidence fails the suite.
TIE_S = 120


@dataclasses.dataclass(frozen=True, slots=True)
class Shrinker:
    """Reduces bugs on at most `jobs` clusters, until a time on `time.monotonic` or a signal."""

    until: float
    interrupts: Interrupts
    say: Callable[[str], object]
    jobs: int | None = None

    def story(self, bug: Bug, scenario: Scenario, finding: Path | None, target: Callable[[str], Path]) -> Reduced | str:
        """Return the bug's story, or why it has none. `target` gives the directory for a story of that name."""
        hint = f"no short one was found; `fencepost shrink {bug.id}` tries for longer"
        if bug.evidence == NO_EVIDENCE or self.interrupts.first or time.monotonic() >= self.until:
            return f"none was tried; `fencepost shrink {bug.id}` looks for a short one"
        self.say(f"shrinking {bug.entry.name} ({bug.id}) to a short story, on fresh clusters; Ctrl-C skips this")
        name, run, story = f"story.{bug.id}", RunFolder(bug.folder), None
        reduction = Reduction(
            dataclasses.replace(scenario, name=name),
            bug.evidence,
            min(self.until, time.monotonic() + BUDGET_S),
            lambda line: self.say(f"  {line}"),
            FailedDrafts(finding),
            self.jobs,
            # The worst symptom may need luck, and a milder one none. But a busy machine can cause a late answer.
            also=[other.claim for other in bug.also if other.entry.safety],
            noted=lambda: self.interrupts.first,
        )
        with reduction.guarded():
            story = reduction.of(run, run.whole.path, partial(target, name))
        self.interrupts.first = self.interrupts.first or reduction.signal
        return story or reduction.error or hint

    def before(self, builds: Mapping[str, RunFolder]) -> Shrinker:
        """Return a shrinker that leaves this one the time to try its story on these builds."""
        kept_s = min(TIE_S, SHARE * (self.until - time.monotonic())) if builds else 0
        return dataclasses.replace(self, until=self.until - kept_s)

    def needs_of(self, bug: Bug, replay: Scenario | None, builds: Mapping[str, RunFolder], scratch: Path) -> Needs:
        """Return what a bug's replay needs, with its results on the earlier builds."""
        found = needs.of_story(replay)
        if not (builds and replay) or self.interrupts.first:
            return found
        wanted = replay.reproduces or Reproduces((bug.claim,))
        comparison = Comparison(replay, wanted, scratch, self.until, lambda line: self.say(f"  {line}"))
        try:
            return comparison.added_to(found, builds)
        except KeyboardInterrupt as interrupt:
            self.interrupts.first = str(interrupt) or "SIGINT"
            return found


def kept_s(spare_s: float, untied: int) -> float:
    """Return how many of its spare seconds a test gives up for stories, with `untied` failures beside known bugs."""
    usual_s = min(max(1, untied) * BUDGET_S, SHARE * spare_s)
    return max(usual_s, min(untied * TIE_S, spare_s))


class BugStories:
    """The stories of one test or search."""

    def __init__(self, subject: LockUnderTest, folder: RunFolder, jobs: int | None = None) -> None:
        search = subject.spec.search
        is_replay = search is not None and search.until is not None
        # A release waits for the test that its audit has added, and the failed case replays the bug as it is.
        self._needs_none = is_replay or bool(subject.spec.promises)
        self._is_scripted = search is None
        self._folder = folder
        self._jobs = jobs
        self._stories: dict[str | None, Reduced | str] = {}
        #: In a suite: the directory of each bug's finding, by bug ID.
        self.findings: Mapping[str, Path] = {}
        #: In a suite: `Filed.earlier`.
        self.earlier: Mapping[str, Path] = {}
        #: By the directory of the example that each story replays.
        self._replays: dict[str, Reduced] = {}
        self._needs: dict[str | None, Needs] = {}

    def wanted(self, result: LockTestResult, log: RunLog, known: Collection[str]) -> list[tuple[Failure, Outcome]]:
        """Return the failures that need a story, one for each entry, with their runs. Those in `known` have one.

        Each has the entry's other new failures as its `also`.
        """
        runs = {run.attempt.relative_to(self._folder.path): run.attempt.outcome for run in log.runs}
        wanted = []
        for bug in () if self._needs_none else result.failures:
            new = [part for part in bug.parts if not part.tolerated and part.id not in known]
            for parts in grouped(new, self._route).values():
                # The checks that notice one move share its ID, and the gravest becomes its example.
                failure = max((part for part in parts if part.id == parts[0].id), key=lambda one: gravity(one.violated))
                others = [part for part in parts if part is not failure]
                if failure.folder not in runs or mistakes.blames_client(failure.mistake):
                    continue
                if stored.applies_to(runs[failure.folder].scenario):
                    wanted.append((replace(failure, also=tuple(others)), runs[failure.folder]))
        return wanted

    def _route(self, failure: Failure) -> str | None:
        """Return what the failures of an entry have in common that share a story."""
        if not (self.earlier and failure.trigger):
            return None
        return failure.needs.move or failure.trigger.fault

    def find(
        self, wanted: list[tuple[Failure, Outcome]], until: float, interrupts: Interrupts, say: Callable[[str], object]
    ) -> None:
        """Reduce the failures, the worst first, until a time on `time.monotonic` or a signal."""
        for place, (failure, run) in enumerate(wanted):
            finding = stored.violation(run.results, failure.violated, failure.cited)
            bug = dataclasses.replace(failure.as_bug(self._folder, {}), evidence=finding or NO_EVIDENCE)
            is_comparable = failure.safety and self.earlier and run.scenario.deployment
            builds = earlier_builds.at_hand(self.earlier, run.folder) if is_comparable else {}
            # Beside known bugs, a failure that gets no time fails the suite.
            sharing = len(wanted) - place if self.earlier else 1
            now = time.monotonic()
            shrinker = Shrinker(now + (until - now) / sharing, interrupts, say, self._jobs)
            target = self._folder.cases.joinpath
            story = shrinker.before(builds).story(bug, run.scenario, self.findings.get(bug.id), target)
            self._stories[bug.id] = story
            if failure.safety:
                replay = story.scenario if isinstance(story, Reduced) else _moves_of(failure, run)
                found = shrinker.needs_of(bug, replay, builds, self._folder.path)
                self._needs[bug.id] = dataclasses.replace(found, move=failure.needs.move)

    def write_reports(self) -> None:
        """Make each story that has been applied the replay in its failure's directory. Raises OSError."""
        for folder, story in self._replays.items():
            example = RunFolder(self._folder.path / folder)
            if example == story.outcome.folder:
                stored.write_reports(story.outcome)
            else:
                story.lend_to(example)

    def applied_to(self, result: LockTestResult) -> LockTestResult:
        retold = replace(result, failures=list(map(self._retold, result.failures)))
        for before, after in zip(result.parts, retold.parts, strict=True):
            if isinstance(story := self._stories.get(before.id), Reduced):
                self._replays[str(after.folder)] = story
        return retold

    def _retold(self, failure: Failure) -> Failure:
        failure = replace(failure, also=tuple(map(self._retold, failure.also)))
        if failure.id not in self._stories:
            return failure
        failure = replace(failure, needs=self._needs.get(failure.id, failure.needs))
        if isinstance(story := self._stories[failure.id], str):
            return replace(failure, rows=(*failure.rows, ("Story", story)))
        if story.is_reliable and self._is_scripted:
            failure = replace(failure, repeatable=True)
        return _shown_by(failure, story, self._folder.path)


def _moves_of(failure: Failure, run: Outcome) -> Scenario | None:
    """Return the replay that repeats a failure's moves; None if it has none."""
    replay = read_if_intact(run.folder.repro) if failure.needs.move else None
    return replay and edits.on_code_of(replay, run.scenario)


def _shown_by(failure: Failure, story: Reduced, test: Path) -> Failure:
    run, finding = story.outcome.folder, story.finding
    told = f"{story.size}; it failed in {story.rate} on fresh clusters{story.doubt}"
    if finding.claim != failure.violated:
        return replace(failure, rows=(("Story", f"{told}; it shows the bug as: {vocabulary.bug(finding.claim)}"),))
    failure = replace(
        failure,
        rows=(("Story", told),),
        folder=run.path.relative_to(test).as_posix(),
        title=bug_entry.read(run.path)[0].when,
        message=headline(finding),
        cited=tuple(call.index for call in finding.operations),
    )
    if failure.source is not None:  # only the original run was traced, and it points to the client
        return failure
    promises = StoredRun(run).drawing_options.promises
    history = checker.read(run.history)
    replies = StoredRun(run).wire if run.section("library") else None
    diagnosis = clusters.diagnose(finding, history, promises, story.experiment, replies=replies)
    return replace(failure, diagnosis=facts.stored_in(diagnosis, finding, history, promises), seen="", hint="")
