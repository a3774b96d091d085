"""Reduces the bug of a stored run on fresh clusters, and stores the story as an ordinary run directory."""

from __future__ import annotations

import contextlib
import logging
import math
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import checker
from checker import Finding, story
from checker.severity import is_safety, proves_itself
from checker.timeline import Timeline
from checker.verdict import Verdict
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays.reduction import own_story, reducer, trial_end, trials
from fencepost.campaigns.replays.reduction.drafts import Options, drafts
from fencepost.campaigns.replays.reduction.failed_drafts import FailedDrafts
from fencepost.campaigns.replays.reduction.key_calls import broken_call
from fencepost.campaigns.replays.reduction.lookahead import Lookahead, Wanted
from fencepost.campaigns.replays.reduction.outline import Outline
from fencepost.campaigns.replays.reduction.reducer import OutOfTimeError, Performance, Story
from fencepost.campaigns.replays.reduction.retelling import retold
from fencepost.campaigns.replays.trial import Shown, judge
from fencepost.results.diagnosis import first_violations
from fencepost.results.diagnosis.clusters import Experiment, diagnose
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.entries import bug_entry
from fencepost.results.stored_results import write_results
from fencepost.runs.analysis import analysis, bug_report, repro_file
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.interrupts import SIGNALS, terminable
from fencepost.scenario import Scenario, ScenarioError, override
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.story import is_story
from nemesis import fault_ledger, kinds

logger = logging.getLogger(__name__)

#: The most time that a test or a suite spends on one bug: about six runs of a cluster that is slow to start.
BUDGET_S = 300
_RESULTS = {Shown.SAME_BUG: "reproduced", Shown.NOTHING: "not reproduced"}


@dataclass(frozen=True, slots=True)
class Reduced:
    """A story with its `reproduces` field, a run of it, and that run's violation."""

    scenario: Scenario
    outcome: Outcome
    finding: Finding
    size: str
    #: Such as "3 of 3 runs".
    rate: str
    is_reliable: bool = True

    @property
    def doubt(self) -> str:
        """What must follow `rate` in a sentence."""
        return "" if self.is_reliable else ", too few to call it reliable"

    @property
    def experiment(self) -> Experiment:
        assert self.scenario.reproduces is not None
        return Experiment(self.scenario.reproduces.needs, self.scenario.reproduces.not_with)

    def lend_to(self, run: RunFolder) -> None:
        """Make this the replay of the original run, whose own file is kept as `original.yaml`. Raises OSError.

        That run stays the bug's example if another check notices the bug in the story: the check is in its ID.
        """
        if not (original := run.path / "original.yaml").exists():
            shutil.copy(run.repro, original)
        shutil.copy(self.outcome.folder.repro, run.repro)
        bug_report.update_scenario(run)


def applies_to(scenario: Scenario) -> bool:
    """Return whether a bug of this scenario can be retold: it has a cluster, and is not about a client's own code.

    Retelling would also lose what an author's steps `expect`.
    """
    steps = scenario.workload.steps or ()
    if any(step.expect for step in steps):
        return False
    uses_client = any(step.child or step.reuse or step.cancel_ms or step.do in ("fork", "drop") for step in steps)
    at_request = any(fault.fault in kinds.MESSAGE_FAULTS for fault in scenario.nemesis)
    return scenario.nodes > 1 and scenario.place != "existing" and not (uses_client or at_request)


def violation(results: checker.Results | None, claim: str, cited: tuple[int, ...] = ()) -> Finding | None:
    """Return the violation of a claim that has the `cited` calls, or else the first; None if there is none."""
    findings = results.claims[claim].findings if results is not None and claim in results.claims else ()
    ordered = first_violations.in_order(finding for finding in findings if finding.verdict is Verdict.INVALID)
    return min(ordered, key=lambda finding: tuple(call.index for call in finding.operations) != cited, default=None)


class Reduction:
    """The reduction of one violation, on the cluster of `scenario`. It ends by `until`, on `time.monotonic`.

    `signal` names the signal that ended it, if any. It keeps what it had found by then. `error` describes the
    exception that ended it within `guarded`. It skips the drafts that have `failed` before, and adds its own there.
    At most `jobs` clusters run at once. `also` has further checks that are known to notice the same bug. A caller that
    defers signals gives the one that it has `noted`: that may come before or between the trials.
    """

    def __init__(
        self,
        scenario: Scenario,
        finding: Finding,
        until: float,
        say: Callable[[str], object],
        failed: FailedDrafts | None = None,
        jobs: int | None = None,
        also: Sequence[str] = (),
        noted: Callable[[], str | None] = lambda: None,
    ) -> None:
        self._noted = noted
        self._failed = failed or FailedDrafts()
        self._drafts: dict[str, Outline] = {}
        self._store = Path()
        self._base = scenario
        self._finding = finding
        self._checks = tuple(dict.fromkeys((finding.claim, *also)))
        self._diagnosis: str | None = None
        self._until = until
        self._say = say
        self._clusters = trials.FreshClusters(self._prepared, until)
        self._lookahead = Lookahead(self._clusters, 1, say)
        self._jobs = jobs
        self.signal: str | None = None
        self.error: str | None = None

    @property
    def runs(self) -> int:
        return len(self._clusters.durations_s)

    @contextlib.contextmanager
    def guarded(self) -> Iterator[None]:
        """Report an exception instead of raising it: the bug stands without its story."""
        try:
            yield
        except Exception as problem:
            logger.exception("%s could not be written", self._base.name)
            self.error = f"shrinking failed in Fencepost ({type(problem).__name__}: {problem})"
            self._say(self.error)

    def of(self, original: RunFolder, scratch: Path, target: Callable[[], Path]) -> Reduced | None:
        """Return the story of the run `original`, which stays as it is, and move a run of it to `target()`.

        The trials run in the directory `scratch`. Return None if no story failed reliably in time. Raises OSError.
        """
        cluster = Cluster(checker.read(original.history), StoredRun(original).drawing_options.promises)
        diagnosis = diagnose(self._finding, cluster.history, cluster.promises)
        self._diagnosis = diagnosis.name if diagnosis and is_safety(self._finding.claim) else None
        options = _options(original, cluster, self._base)
        self._drafts = drafts(self._finding, cluster, self._base, options)
        if self._drafts and is_story(self._base):
            own = own_story.draft(self._base, next(iter(self._drafts.values())), self._finding, cluster.history)
            self._drafts = {"as written": own, **self._drafts}
        outlines = [draft for name, draft in self._drafts.items() if not self._failed.has(name, draft)]
        if skipped := len(self._drafts) - len(outlines):
            self._say(f"skipping {skipped} of {len(self._drafts)} stories, which an earlier suite run has tried")
        self._lookahead.width = trials.width(self._base, self._jobs)
        scratch.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=".trials-", dir=scratch, ignore_cleanup_errors=True) as store:
            self._store = Path(store)
            economy = reducer.Economy(
                self._has_time_for, self._give_up, self._needs_experiment, self._lookahead.foresee
            )
            with contextlib.closing(self._clusters.workers), contextlib.closing(self._lookahead):
                found = reducer.reduce(outlines, self._perform, economy)
            # A busy machine can cause any symptom once.
            if found is None or not (found.has_recurred or proves_itself(self._finding.claim)):
                return None
            return self._stored(found, RunFolder(target()))

    def _has_time_for(self, runs: int) -> bool:
        return self._clusters.has_time_for(runs, self._lookahead.width)

    def _give_up(self, draft: Outline) -> None:
        for name in self._drafts:
            if self._drafts[name] == draft:
                self._failed.add(name, draft)

    def _needs_experiment(self, story: Story[Outcome]) -> bool:
        outcome, finding = self._example(story)
        history, promises = checker.read(outcome.folder.history), StoredRun(outcome.folder).drawing_options.promises
        needs = tuple(fault.spec.fault for fault in story.outline.faults)
        at_best = Experiment(needs, tuple(kind for kind, _ in reducer.weakened(story.outline)))
        return diagnose(finding, history, promises, at_best) != diagnose(finding, history, promises, Experiment())

    def _example(self, found: Story[Outcome]) -> tuple[Outcome, Finding]:
        outcome = min(found.failures, key=lambda failure: failure.rounds).run
        assert outcome is not None
        finding = self._violation_in(outcome)
        assert finding is not None
        return outcome, finding

    def _violation_in(self, outcome: Outcome) -> Finding | None:
        """Return a run's violation of one of the bug's checks, or else one with its diagnosis or its broken call."""
        entries = bug_entry.read(outcome.folder.path)
        alike = (entry.claim for entry in entries if entry.safety and entry.diagnosis == self._diagnosis)
        found = [violation(outcome.results, claim) for claim in (*self._checks, *alike)]
        if outcome.results is not None and (call := broken_call(self._finding)):
            others = (violation(outcome.results, claim) for claim in outcome.results.violated)
            found += (other for other in others if other and broken_call(other) == call)
        return next(filter(None, found), None)

    def _is_shown_by_steps(self, outline: Outline) -> bool:
        return outline.written is None and outline.decisive is not None and is_safety(self._finding.claim)

    def _story(self, outline: Outline, rounds: int) -> Scenario:
        base = self._base
        if outline.written is not None:
            return own_story.told(outline.written, base, rounds)
        if self._is_shown_by_steps(outline):  # the other checks need the final phase
            base = replace(base, checks=tuple(filter(proves_itself, base.checks)))
        return retold(outline, base, rounds, releases=is_safety(self._finding.claim))

    def _prepared(self, wanted: Wanted[Outline], number: int) -> tuple[trials.Attempt, Scenario]:
        outline, rounds = wanted
        # Each run has its own seed, so that a story depends on no choice of roles, nor on a simulation's timing.
        # But the first run of a written story needs the roles with which it has failed.
        first_seed = 0 if outline.written is None else self._base.seed
        scenario = override(self._story(outline, rounds), seed=number or first_seed)
        end = None
        if self._is_shown_by_steps(outline):
            is_estimate = rounds == reducer.usual_rounds(outline)  # otherwise a race has been seen to need them
            end = trial_end.TrialEnd(
                reducer.rounds_min(outline), reducer.rounds_s(outline) if is_estimate else math.inf
            )
        return trials.Attempt(Reproduces(self._checks), self._store, self._until, end), scenario

    def _result(self, wanted: Wanted[Outline]) -> trials.Result:
        try:
            with terminable(SIGNALS):  # a test only notes signals
                if (noted := self._noted()) is not None:
                    raise KeyboardInterrupt(noted)
                self._prepared(wanted, 0)  # a story that cannot run need not wait for the other trials
                return self._lookahead.result(wanted)
        except (ScenarioError, UserError) as problem:
            return str(problem)
        except KeyboardInterrupt as interrupt:
            self.signal = str(interrupt) or "SIGINT"
            raise OutOfTimeError from None

    def _perform(self, outline: Outline, rounds: int, what: str) -> Performance[Outcome]:
        if self.signal is not None:
            raise OutOfTimeError
        if isinstance(result := self._result(Wanted(outline, rounds)), str):
            self._say(f"{what}: cannot run ({result})")
            return Performance(Shown.NO_VERDICT)
        # Any of the checks ends a trial, but a pass needs only the bug's own to have had its chance.
        trial = judge(result.trial.outcome, Reproduces((self._finding.claim,)))
        self._clusters.durations_s.append(result.seconds)
        self.signal = trial.outcome.signal
        shown, finding = trial.shown, self._violation_in(trial.outcome)
        if shown in (Shown.SAME_BUG, Shown.OTHER_BUG):
            shown = Shown.SAME_BUG if finding else Shown.OTHER_BUG
        if shown is not Shown.SAME_BUG and (self.signal is not None or time.monotonic() >= self._until):
            if self.signal is None and result.seconds > BUDGET_S / 2:  # it would use up every later night too
                self._give_up(outline)
            raise OutOfTimeError
        reason = trial.others[0].diagnosis or trial.others[0].kind if trial.others else trial.reason
        self._say(f"{what}: {_RESULTS.get(shown) or f'{shown} ({reason})'}")
        return Performance(shown, _rounds(trial.outcome.folder, finding), trial.outcome)

    def _stored(self, found: Story[Outcome], folder: RunFolder) -> Reduced:
        outcome, finding = self._example(found)
        violations = (self._violation_in(failure.run) for failure in found.failures if failure.run is not None)
        noticed_by = [one.claim for one in violations if one is not None]
        outcome.folder.path.replace(folder.path)
        outcome = replace(outcome, folder=folder)
        write_results(folder, outcome.to_dict())

        entries = bug_report.rewrite(folder, Experiment(found.needs, found.not_with))
        entry = next((entry for entry in entries if entry.claim == finding.claim), entries[0])
        checks = tuple(dict.fromkeys((finding.claim, self._finding.claim, *noticed_by)))
        # The original run stays the example of another check's story, and a replay would reject its other diagnosis.
        fits_example = finding.claim == self._finding.claim or self._diagnosis in (None, entry.diagnosis)
        diagnosis = entry.diagnosis if fits_example else ""
        bug = Reproduces(checks, diagnosis, found.seen, len(found.performances), found.needs, found.not_with)
        bug = repro_file.with_chances(bug, outcome.results, checker.read(folder.history).events)
        scenario = replace(self._story(found.outline, found.rounds), reproduces=bug)
        if scenario.place == "sim":  # there the seed makes the failure certain
            scenario = replace(scenario, seed=outcome.scenario.seed)
        repro_file.write(folder.repro, scenario)
        write_reports(outcome)
        rate = f"{bug.seen} of {bug.runs} runs"
        return Reduced(scenario, outcome, finding, found.outline.summary, rate, found.is_reliable)


def write_reports(run: Outcome) -> None:
    """Write `issue.md` and the page of a story's run, from its stored entries and `repro.yaml`. Raises OSError."""
    events, results = checker.read(run.folder.history).events, run.to_dict()
    bug_report.write(run.folder, results, events)
    analysis.write_report(run.folder.report, events, results, analysis.run_info(run))


def _options(run: RunFolder, cluster: Cluster, scenario: Scenario) -> Options:
    """Return the options of each fault. If no ledger has them, they are those that all faults of its kind share."""
    options = fault_ledger.options(run.ledger) if run.ledger.exists() else {}
    for fault in cluster.timeline.faults:
        planned = [set(spec.options) for spec in scenario.nemesis if spec.fault == fault.kind]
        if planned and not options.get(fault.id):
            options[fault.id] = dict(set.intersection(*planned))
    return options


def _rounds(folder: RunFolder, finding: Finding | None) -> int:
    """Return how many rounds a run needed for its violation, which only the final phase may have noticed."""
    with contextlib.suppress(OSError, checker.HistoryError):  # a cluster that did not start has no history
        events = checker.read(folder.history).events
        final = Timeline.of(events).final or len(events)
        calls = (call.index for call in (finding.operations if finding else ()) if call.index < final)
        played = story.rounds(events[: max(calls, default=final)])
        return max(1, sum(round.happened is not False for round in played))  # a run replaces the others
    return 1
