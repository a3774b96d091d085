"""Reduces the bug of a stored run on fresh clusters, and stores the story as an ordinary run directory."""

from __future__ import annotations

import contextlib
import logging
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import checker
from checker import Finding, story
from checker.severity import is_safety, proves_itself
from checker.timeline import Timeline
from checker.verdict import Verdict
from fencepost.atomic_files import write_json
from fencepost.diagnosis import first_violations
from fencepost.diagnosis.clusters import Experiment, diagnose
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.exits import UserError
from fencepost.replays.driver import try_once
from fencepost.replays.reduction import reducer
from fencepost.replays.reduction.drafts import Options, drafts
from fencepost.replays.reduction.outline import Outline
from fencepost.replays.reduction.reducer import OutOfTimeError, Performance, Story
from fencepost.replays.reduction.retelling import retold
from fencepost.replays.trial import Shown
from fencepost.report import bug_entry
from fencepost.run_folder import RunFolder
from fencepost.runs.interrupts import SIGNALS, terminable
from fencepost.runs.results import analysis, bug_report, repro_file
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import Scenario, ScenarioError, override
from fencepost.scenario.reproduces import Reproduces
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
    exception that ended it within `guarded`.
    """

    def __init__(self, scenario: Scenario, finding: Finding, until: float, say: Callable[[str], object]) -> None:
        self._base = scenario
        self._finding = finding
        self._diagnosis: str | None = None
        self._until = until
        self._say = say
        self._durations_s: list[float] = []
        self.signal: str | None = None
        self.error: str | None = None

    @property
    def runs(self) -> int:
        return len(self._durations_s)

    @contextlib.contextmanager
    def guarded(self) -> Iterator[None]:
        """Report an exception instead of raising it: the bug stands without its story."""
        try:
            yield
        except Exception as problem:
            logger.exception("%s could not be written", self._base.name)
            self.error = f"the reduction failed in Fencepost ({type(problem).__name__}: {problem})"
            self._say(self.error)

    def of(self, original: RunFolder, scratch: Path, target: Callable[[], Path]) -> Reduced | None:
        """Return the story of the run `original`, which stays as it is, and move a run of it to `target()`.

        The trials run in the directory `scratch`. Return None if no story failed reliably in time. Raises OSError.
        """
        cluster = Cluster(checker.read(original.history), StoredRun(original).drawing_options.promises)
        diagnosis = diagnose(self._finding, cluster.history, cluster.promises)
        self._diagnosis = diagnosis.name if diagnosis and is_safety(self._finding.claim) else None
        options = _options(original, cluster, self._base)
        is_chance = self._base.workload.steps is None
        outlines = drafts(self._finding, cluster, self._base.node_names(), options, by_chance=is_chance)
        scratch.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=".trials-", dir=scratch, ignore_cleanup_errors=True) as trials:
            found = reducer.reduce(outlines, partial(self._perform, Path(trials)))
            # A busy machine can cause any symptom once.
            if found is None or (found.seen < 2 and not proves_itself(self._finding.claim)):
                return None
            return self._stored(found, RunFolder(target()))

    def _violation_in(self, outcome: Outcome) -> Finding | None:
        """Return a run's violation of the bug's check, or else one with its diagnosis: chance decides which notices."""
        entries = bug_entry.read(outcome.folder.path)
        alike = (entry.claim for entry in entries if entry.safety and entry.diagnosis == self._diagnosis)
        return next(filter(None, (violation(outcome.results, claim) for claim in (self._finding.claim, *alike))), None)

    def _story(self, outline: Outline, rounds: int) -> Scenario:
        return retold(outline, self._base, rounds, releases=is_safety(self._finding.claim))

    def _perform(self, store: Path, outline: Outline, rounds: int, what: str) -> Performance[Outcome]:
        began_s = time.monotonic()
        if self.signal is not None or began_s + min(self._durations_s, default=0) >= self._until:
            raise OutOfTimeError
        try:
            # Each run has its own seed, so that a story depends on no choice of roles, nor on a simulation's timing.
            scenario = override(self._story(outline, rounds), seed=self.runs)
            with terminable(SIGNALS):  # a test only notes signals
                trial = try_once(scenario, Reproduces((self._finding.claim,)), store, until=self._until)
        except (ScenarioError, UserError) as problem:
            logger.warning("the story (%s) cannot run: %s", what, problem)
            return Performance(Shown.NO_VERDICT)
        except KeyboardInterrupt as interrupt:
            self.signal = str(interrupt) or "SIGINT"
            raise OutOfTimeError from None
        self._durations_s.append(time.monotonic() - began_s)
        self.signal = trial.outcome.signal
        shown, finding = trial.shown, self._violation_in(trial.outcome)
        if shown in (Shown.SAME_BUG, Shown.OTHER_BUG):
            shown = Shown.SAME_BUG if finding else Shown.OTHER_BUG
        if shown is not Shown.SAME_BUG and (self.signal is not None or time.monotonic() >= self._until):
            raise OutOfTimeError
        reason = trial.others[0].diagnosis or trial.others[0].kind if trial.others else trial.reason
        self._say(f"{what}: {_RESULTS.get(shown) or f'{shown} ({reason})'}")
        return Performance(shown, _rounds(trial.outcome.folder, finding), trial.outcome)

    def _stored(self, found: Story[Outcome], folder: RunFolder) -> Reduced:
        failing = (performance for performance in found.performances if performance.shown is Shown.SAME_BUG)
        outcome = min(failing, key=lambda performance: performance.rounds).run
        assert outcome is not None
        finding = self._violation_in(outcome)
        assert finding is not None
        outcome.folder.path.replace(folder.path)
        outcome = replace(outcome, folder=folder)
        write_json(folder.results, outcome.to_dict())

        entries = bug_report.rewrite(folder, Experiment(found.needs, found.not_with))
        entry = next((entry for entry in entries if entry.claim == finding.claim), entries[0])
        checks = tuple(dict.fromkeys((finding.claim, self._finding.claim)))
        runs = len(found.performances)
        bug = Reproduces(checks, entry.diagnosis, found.seen, runs, found.needs, found.not_with)
        scenario = replace(self._story(found.outline, found.rounds), reproduces=bug)
        if scenario.place == "sim":  # there the seed makes the failure certain
            scenario = replace(scenario, seed=outcome.scenario.seed)
        repro_file.write(folder.repro, scenario)
        write_reports(outcome)
        return Reduced(scenario, outcome, finding, found.outline.summary, f"{found.seen} of {runs} runs")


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
        return max(1, len(story.rounds(events[: max(calls, default=final)])))
    return 1
