"""The one list of everything that a `fencepost test` has run, and what follows from it.

Runs are only ever appended: first runs, repeats, confirmations and each round of the basic checks. Schedulers read the
list to choose the next run, and `result_aggregation` derives the result from all of it. So a rerun can confirm a
violation or give a better example of it, but cannot remove it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from checker import Finding
from fencepost.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.locktest import root_causes
from fencepost.locktest.agenda import Agenda
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.cases.baseline_cases import Situation
from fencepost.locktest.cases.baseline_requests import Request
from fencepost.locktest.cases.case_scenario import Cause
from fencepost.locktest.cases.neighbour_cases import BESIDE_OTHERS
from fencepost.locktest.guarantee_states import state_of
from fencepost.locktest.results.result import State


@dataclass(frozen=True, slots=True, eq=False)
class Run:
    """A run of a case, with the first finding of each cause that it shows.

    `confirms` is the cause that the run was to repeat, on a server of its own and with separately started clients. A
    `conclusive` run needs no such repetition for its safety violations and crashes. `earlier` names the cases whose
    faults its cluster had been through.
    """

    attempt: Attempt
    causes: Mapping[Cause, Finding]
    confirms: Cause | None = None
    conclusive: bool = False
    earlier: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return self.attempt.case.name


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
    #: Why the cases with faults were not run.
    unusable: str | None = None
    #: Whether even the cases run that a failure without a fault makes meaningless.
    keep_going: bool = False
    #: How many such cases were left out.
    skipped: int = 0
    #: What the schedulers have to tell the user.
    notes: list[str] = field(default_factory=list)

    def add(
        self,
        attempt: Attempt,
        *,
        confirms: Cause | None = None,
        conclusive: bool = False,
        earlier: tuple[str, ...] = (),
    ) -> Run:
        self.log.append(run := Run(attempt, root_causes.causes_of(attempt), confirms, conclusive, earlier))
        return run

    @property
    def runs(self) -> list[Run]:
        return [one for one in self.log if isinstance(one, Run)]

    @property
    def latest(self) -> list[Run]:
        """The run that stands for each case: its last, unless that only had to confirm a violation."""
        excused, latest = self.disturbed_runs(), dict[str, Run]()
        for run in self.runs:
            if run.confirms is None or latest.get(run.name) in excused:
                latest[run.name] = run
        return list(latest.values())

    @property
    def attempts(self) -> list[Attempt]:
        return [run.attempt for run in self.latest]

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
    def contradiction(self) -> CheckResult | None:
        """The first basic check that contradicts one of the adapter's promises."""
        return next((one.answer for one in self.basics if one.confirmed and one.answer.promise), None)

    def by_cause(self) -> dict[Cause, list[Run]]:
        """Return the runs that show each cause, except those that other cases disturbed."""
        excused, found = self.disturbed_runs(), dict[Cause, list[Run]]()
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
            if run.confirms is not None and run.confirms.kin == cause.kin and cause.claim in run.attempt.violated
        )
        return next(same, None) or next(alike, None)

    def is_confirmed(self, cause: Cause) -> bool:
        """Return whether a cause is beyond doubt. Repeating one violation of a claim confirms the others of its run."""
        runs = [run for run in self.runs if cause in run.causes]
        siblings = {one for run in runs for one in run.causes if one.claim == cause.claim}
        proven = cause.proves_itself and any(run.conclusive for run in runs)
        return proven or any(map(self.confirmation, siblings))

    def passed_alone(self, name: str) -> bool:
        """Return whether a case has run on a server of its own, and always passed there.

        A lock may be unable to reach the case's situation. A run that misses it counts if those that failed did too.
        """
        runs = [run for run in self.runs if run.name == name]
        alone = [run for run in runs if run.confirms is not None]
        if not alone or any(run.causes for run in alone):
            return False
        if any(state_of(run.attempt)[0] in (State.HELD, State.NOT_PROMISED) for run in alone):
            return True
        missed = {run.attempt.missed for run in runs if run.causes}
        return None not in missed and not missed.isdisjoint(run.attempt.unmet for run in alone)

    @property
    def disturbed(self) -> bool:
        """Whether cases on one server disturb one another, as the case that provokes this has shown."""
        provoked = (run for run in self.runs if run.name == BESIDE_OTHERS and run.confirms is None)
        return any(cause.safety for run in provoked for cause in run.causes) and self.passed_alone(BESIDE_OTHERS)

    def disturbed_runs(self) -> set[Run]:
        """Return the runs whose violations came from other cases on their server."""
        shared = (run for run in self.runs if run.causes and not run.attempt.case.own_server)
        return {run for run in shared if self.passed_alone(run.name)} if self.disturbed else set()

    def confirmed_causes(self) -> set[Cause]:
        return set(filter(self.is_confirmed, self.by_cause()))
