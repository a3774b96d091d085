"""The one list of everything that a `fencepost test` has run, and what follows from it.

Runs are only ever appended. The scheduler reads the list to choose the next run, and `result_aggregation` derives the
result from all of it. A later run changes what an earlier one means only by these rules:

1. A safety violation or a node's exit is a failure at once. Any other violation is one once a rerun repeats it.
2. A violation is cleared only if an experiment shows its innocent cause. Failing to recur is not enough. If such a
   cause exists, but was not shown for this violation, the violation is a doubt.
3. A doubt is settled only by a repeat that exercised the case and lacked the doubt's cause.
4. A generated case's violation takes the cause of the shortest case that shows it (`sequences.shrinking`).

A search only counts the random cases that show nothing new.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from checker import Finding
from checker.claims import node_exits
from checker.faults.exemptions import STARVATION
from checker.severity import is_safety, worst_first
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import root_causes, surprises
from fencepost.locktest.agenda import Agenda
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.cases.baseline_cases import WAIT, Situation
from fencepost.locktest.cases.baseline_requests import Request
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.cases.contention_cases import CONTENTION
from fencepost.locktest.cases.neighbour_cases import BESIDE_OTHERS
from fencepost.locktest.cases.requirements import NEVER_WAITS
from fencepost.locktest.results.result import State


@dataclass(eq=False)
class Run:
    """A run of a case, with the first finding of each cause that it shows.

    `confirms` is the cause that the run was to repeat, on a server of its own and with separately started clients.
    `earlier` names the cases whose faults its cluster had been through.
    """

    attempt: Attempt
    causes: Mapping[Cause, Finding]
    confirms: Cause | None = None
    earlier: tuple[str, ...] = ()

    @cached_property
    def name(self) -> str:
        return self.attempt.case.name

    def attribute(self, cause: Cause, root: Cause) -> None:
        """Replace one of its causes by that of a shorter case with the same failure."""
        self.causes = {root if one == cause else one: finding for one, finding in self.causes.items()}

    def inherits(self, cause: Cause) -> bool:
        """Return whether a trace had shown the cause before this run's case was planned."""
        return any(cause == known for _, known in self.attempt.case.inherited)


@dataclass(frozen=True, slots=True)
class BasicRound:
    """The answers of one round of the basic checks. A second round has a server of its own."""

    answers: Sequence[CheckResult]


@dataclass(frozen=True, slots=True)
class BasicCheck:
    """What all rounds say about one basic check. `answer` is the worst; `again` is None before a second round."""

    name: str
    answer: CheckResult
    again: CheckStatus | None

    @property
    def wrong(self) -> bool:
        return self.answer.mark is CheckStatus.WRONG

    @property
    def confirmed(self) -> bool:
        """Whether it went wrong, and the round with a server of its own does not dispute that."""
        return self.wrong and self.again in (CheckStatus.WRONG, CheckStatus.UNKNOWN)


@dataclass(slots=True)
class Findings:
    """The progress of a `fencepost test`: its runs so far, and the requests that its traces recorded."""

    agenda: Agenda = field(default_factory=Agenda)
    #: How many cases matched the selection. Traces run whether they match or not.
    selected: int = 0
    log: list[Run | BasicRound] = field(default_factory=list)
    protocol: dict[Situation, list[Request]] = field(default_factory=dict)
    #: The run that repeated the calls of each failed basic check, by what that tried. It only explains the failure.
    repeated_checks: dict[str, Attempt] = field(default_factory=dict)
    #: Why the cases with faults were not run.
    unusable: str | None = None
    #: What the schedulers have to tell the user.
    notes: list[str] = field(default_factory=list)
    #: Whether the clients of first runs are forks of one process, which the lock does not promise to allow.
    forks: bool = False
    #: The runs that were shown to fail because of that, and those that may have.
    forked: list[Run] = field(default_factory=list)
    perhaps_forked: list[Run] = field(default_factory=list)
    #: The runs that relied on a promise that the lock does not keep.
    misjudged: set[Run] = field(default_factory=set)
    #: The cases that the scheduler decided against, each with the reason, and whether that leaves the test incomplete.
    not_run: list[tuple[Case, str, bool]] = field(default_factory=list)
    #: The kinds of fault that cannot be injected here, each with the reason, and whether that is a gap.
    impossible: dict[str, tuple[str, bool]] = field(default_factory=dict)
    #: Those of them that another machine could inject.
    unsupported: set[str] = field(default_factory=set)
    #: The causes of the generated cases that were reduced to their fewest actions, each with the topics of those.
    reduced: dict[Cause, frozenset[str]] = field(default_factory=dict)
    #: How many cases a search has run and forgotten.
    explored: int = 0
    #: By the name of a case: the cause that its latest run was started to confirm.
    confirming: dict[str, Cause | None] = field(default_factory=dict)

    def forget(self, name: str) -> None:
        """Count a case of a search, and drop its runs."""
        self.explored += 1
        self.log = [one for one in self.log if not (isinstance(one, Run) and one.name == name)]
        self.confirming.pop(name, None)

    def add_cut_short(self, attempt: Attempt) -> None:
        """Add a run that the end of the test has cancelled. It may have confirmed its cause by then."""
        self.add(attempt, confirms=self.confirming.get(attempt.case.name))

    def add(self, attempt: Attempt, *, confirms: Cause | None = None, earlier: tuple[str, ...] = ()) -> Run:
        self.log.append(run := Run(attempt, root_causes.causes_of(attempt), confirms, earlier))
        return run

    def skip(self, case: Case, reason: str, *, blocks: bool = True) -> None:
        self.agenda.close(case.name)
        self.not_run.append((case, reason, blocks))

    def not_tested(self, row: str, reason: str, *, blocks: bool = False) -> None:
        """Record that a kind of fault cannot be injected here. If it `blocks`, the test is incomplete."""
        self.impossible[row] = reason, blocks

    @property
    def runs(self) -> list[Run]:
        return [one for one in self.log if isinstance(one, Run) and one not in self.misjudged]

    def of(self, name: str) -> list[Run]:
        return [run for run in self.runs if run.name == name]

    def doubts(self, run: Run) -> list[Finding]:
        """Return a run's doubts that no repeat has settled. Of a confirming run, only news about safety count."""
        doubts = run.attempt.doubts
        if run.confirms is not None:
            doubts = [one for one in doubts if is_safety(one.claim) and one.claim != run.confirms.claim]
        return [one for one in doubts if not any(_settles(later, run.attempt, one) for later in self._later(run))]

    def error(self, run: Run) -> str | None:
        """Return the harness failure that cost the run's case; None if there was none, or a repeat made up for it."""
        failed = run.attempt.error and run.confirms is None
        return run.attempt.error if failed and all(later.error for later in self._later(run)) else None

    def _later(self, run: Run) -> list[Attempt]:
        runs = self.of(run.name)
        return [one.attempt for one in runs[runs.index(run) + 1 :]]

    def wants_repeat(self, name: str) -> bool:
        """Return whether another ordinary run of a case can close its gap, settle a doubt, or blame the forks."""
        runs = self.of(name)
        if any(self.error(run) or any(map(_may_pass, self.doubts(run))) for run in runs):
            return True
        missed = all(run.attempt.gap not in (None, NEVER_WAITS) and not run.causes for run in runs)
        return missed or self._failed_forks(name) == 1

    @property
    def standing(self) -> list[Run]:
        """The run that stands for each case: its worst or, of equals, its last. A confirming run needs a new cause."""

        def rank(run: Run) -> tuple[object, ...]:
            worst = min((worst_first(one.claim) for one in run.causes), default=())
            return not worst, worst, not self.error(run), not self.doubts(run), bool(run.attempt.gap)

        cleared = self.disturbed_runs()
        cases = dict[str, list[Run]]()
        runs = [run for run in self.runs if run not in cleared]
        replaced = {run.name for run in cleared}
        known = {cause for run in runs if run.confirms is None for cause in run.causes}
        for run in runs:
            if run.confirms is None or run.name in replaced or not known.issuperset(run.causes):
                cases.setdefault(run.name, []).insert(0, run)
        return [min(runs, key=rank) for runs in cases.values()]

    @property
    def basics(self) -> list[BasicCheck]:
        rounds = [{one.tried: one for one in each.answers} for each in self.log if isinstance(each, BasicRound)]
        # A round ends early if even a free lock fails, which disputes nothing.
        unasked = CheckStatus.UNKNOWN if len(rounds) > 1 else None
        checks = []
        for number, tried in enumerate(dict.fromkeys(tried for each in rounds for tried in each), 1):
            answers = [each[tried] for each in rounds if tried in each]
            # Only a check that was unclear at first is settled by the later round.
            usual = answers[-1 if answers[0].mark is CheckStatus.UNKNOWN else 0]
            wrong = (one for one in reversed(answers) if one.mark is CheckStatus.WRONG)
            again = rounds[-1][tried].mark if len(rounds) > 1 and tried in rounds[-1] else unasked
            checks.append(BasicCheck(f"try.{number}", next(wrong, usual), again))
        return checks

    @property
    def observed(self) -> dict[str, Any]:
        """The promises that the basic checks contradict, each with the value that it has in fact."""
        wrong = (one.answer for one in self.basics if one.confirmed and one.answer.observed is not None)
        return {one.promise: one.observed for one in wrong if one.promise}

    def by_cause(self) -> dict[Cause, list[Run]]:
        """Return the runs that show each cause, except those that other cases disturbed."""
        excused = self.disturbed_runs()
        found = dict[Cause, list[Run]]()
        for run in self.runs:
            for cause in () if run in excused else run.causes:
                found.setdefault(cause, []).append(run)
        return found

    def confirmation(self, cause: Cause) -> Run | None:
        """Return the confirming run that repeated a violation of this cause, under any fault; None if none did."""
        repeated = [run for run in self.runs if run.confirms is not None and run.causes]
        same = (run for run in repeated if cause in run.causes)
        alike = (
            run
            for run in repeated
            if run.confirms is not None and run.confirms.kin == cause.kin
            if any(one.claim == cause.claim for one in run.attempt.violations)
        )
        return next(same, None) or next(alike, None)

    def was_rerun(self, cause: Cause) -> bool:
        """Return whether a run has tried to confirm this cause, and was not spoiled by a harness failure."""
        return any(run.confirms and run.confirms.kin == cause.kin and not run.attempt.error for run in self.runs)

    def is_repeated(self, cause: Cause) -> bool:
        """Return whether a confirming run repeated the cause, or another violation of its claim in the same run."""
        siblings = {one for run in self.runs if cause in run.causes for one in run.causes if one.claim == cause.claim}
        return any(map(self.confirmation, siblings))

    def is_confirmed(self, cause: Cause) -> bool:
        """Return whether a cause is a failure. It is a doubt if an innocent cause is known that may explain it."""
        unclear = {*self.perhaps_forked, *self._failed_only_beside_others()}
        shown = any(cause in run.causes for run in self.runs if run not in unclear)
        return (shown and cause.proves_itself) or self.is_repeated(cause)

    @property
    def forks_differ(self) -> bool:
        """Whether forked clients share something, such as an owner ID, that makes a case fail again and again."""
        if any(cause.safety for run in self.of(WAIT.name) if run.confirms for cause in run.causes):
            return False  # a plain wait is unsafe without forks too, so any case can fail by chance
        return any(self._failed_forks(name) > 1 for name in {run.name for run in self.runs if run.confirms})

    def distrust_forks(self) -> None:
        """Void the violations whose cause forked clients showed each time, and the basic checks, which run again."""
        runs = [run for run in self.runs if run.confirms is None and run.attempt.case.forks and run.causes]
        shown = {cause for run in runs if self._failed_forks(run.name) > 1 for cause in run.causes}
        for run in (run for run in runs if node_exits.CLAIM not in run.attempt.violated):
            explained = all(cause in shown for cause in run.causes if cause.safety)
            (self.forked if explained else self.perhaps_forked).append(run)
        self.forks = False
        self.misjudged.update(self.forked)
        self.log = [one for one in self.log if isinstance(one, Run) or self.observed]

    def _failed_forks(self, name: str) -> int:
        """Count the forked runs of a case that is no race, if all were unsafe and it passed without forks."""
        runs = [run for run in self.of(name) if run.confirms is None] if self.forks else []
        scripted = all(run.attempt.case.forks and run.attempt.case.event != CONTENTION for run in runs)
        unsafe = all(any(one.safety and not self.is_repeated(one) for one in run.causes) for run in runs)
        return len(runs) if runs and scripted and unsafe and self.passed_alone(name) else 0

    def passed_alone(self, name: str) -> bool:
        """Return whether a case has run on a server of its own, and always passed there.

        A lock may be unable to reach the case's situation. A run that misses it counts if those that failed did too.
        """
        runs = self.of(name)
        alone = [run for run in runs if run.confirms is not None]
        if not alone or any(run.causes for run in alone):
            return False
        if any(run.attempt.state in (State.HELD, State.NOT_PROMISED) for run in alone):
            return True
        missed = {run.attempt.missed for run in runs if run.causes}
        return None not in missed and not missed.isdisjoint(run.attempt.unmet for run in alone)

    @property
    def disturbed(self) -> bool:
        """Whether cases on one server disturb one another, as the case that provokes this has shown."""
        provoked = (run for run in self.of(BESIDE_OTHERS) if run.confirms is None)
        return any(cause.safety for run in provoked for cause in run.causes) and self.passed_alone(BESIDE_OTHERS)

    def disturbed_runs(self) -> set[Run]:
        """Return the runs whose violations came from other cases on their server. A race needs no such help."""
        return {run for run in self._failed_only_beside_others() if not root_causes.may_be_race(run.attempt)}

    def _failed_only_beside_others(self) -> set[Run]:
        failed = (run for run in self.runs if run.causes and node_exits.CLAIM not in run.attempt.violated)
        shared = (run for run in failed if not (run.attempt.case.own_server or run.attempt.case.alone))
        return {run for run in shared if self.passed_alone(run.name)} if self.disturbed else set()

    def confirmed_causes(self) -> set[Cause]:
        """Return the failures that no later run can clear. Those of a shared server may yet prove innocent."""
        return {one for one in self.by_cause() if self.is_repeated(one) or (one.fault and one.proves_itself)}


def _may_pass(doubt: Finding) -> bool:
    """Return whether a repeat can lack a doubt's cause. Of the causes that put safety in doubt, only load passes."""
    if doubt.data.get("kind") == surprises.OUTAGE:
        return False
    return not is_safety(doubt.claim) or doubt.data.get("kind") in (STARVATION, "undecided")


def _settles(repeat: Attempt, doubted: Attempt, doubt: Finding) -> bool:
    def stall_ns(attempt: Attempt) -> int:
        timeline = attempt.evidence.timeline
        return max((end - start for start, end in (*timeline.busy, *timeline.starved)), default=0)

    if not _may_pass(doubt) or repeat.error or any(one.claim == doubt.claim for one in repeat.doubts):
        return False
    if not is_safety(doubt.claim):
        return repeat.gap is None or doubted.gap is not None  # a lock may be unable to reach the case's situation
    return repeat.gap is None and not repeat.starved and stall_ns(repeat) < max(1, stall_ns(doubted))
