"""The one list of everything that a `fencepost test` has run.

`planning` reads the list to choose the next run, and `result_aggregation` derives the result from all of it. The log
only stores runs. `confirmation` and `doubts` decide how a later run changes the meaning of an earlier one.

A test only appends. A search also removes the runs that show nothing new, so that it can run for hours.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from checker import Finding
from checker.chance_counts import Chances, FaultCounts, total
from checker.claims import release_answers
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.cases.baseline_cases import Situation
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.judging import root_causes, symptoms
from fencepost.campaigns.locktest.judging.attempt import Attempt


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

    @property
    def symptoms(self) -> dict[Cause, Hashable]:
        """The symptom of each cause that needs a second occurrence."""
        if self.attempt.error:  # a harness failure, such as a fault that was never healed, explains any symptom
            return {}
        unproven = ((cause, finding) for cause, finding in self.causes.items() if not cause.proves_itself)
        return {cause: symptoms.identity(finding) for cause, finding in unproven}

    def proves(self, cause: Cause) -> bool:
        """Return whether the run shows a cause in a way that needs no second occurrence."""
        if cause not in self.causes:
            return False
        if cause.proves_itself:
            return True
        wrong_answers = self.attempt.wrong_answers
        if self.causes[cause] in wrong_answers:
            return True
        # On a cluster, one cause stands for many keys, and its first may only have expired late.
        cause_of = self.attempt.case.cause_of
        return cause_of is not None and any(cause_of(wrong.claim, wrong.key) == cause for wrong in wrong_answers)

    def shows_twice(self, cause: Cause) -> bool:
        """Return whether the symptom of a cause persisted through a second wait."""
        if cause not in self.symptoms:
            return False
        return symptoms.persists(self.causes[cause], self.attempt.evidence, self.attempt.case.scenario)

    def attribute(self, cause: Cause, root: Cause) -> None:
        """Replace one of its causes by that of a shorter case with the same failure."""
        self.causes = {root if one == cause else one: finding for one, finding in self.causes.items()}

    def inherits(self, cause: Cause) -> bool:
        """Return whether a trace had shown the cause before this run's case was planned."""
        return any(cause == known for _, known in self.attempt.case.inherited)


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


class RunLog:
    """The runs of one test in their order, and the rounds of its basic checks."""

    def __init__(self, *, forks: bool = False) -> None:
        self._runs: list[Run] = []
        #: The answers of each round of the basic checks. A second round has a server of its own.
        self._rounds: list[Sequence[CheckResult]] = []
        #: By the name of a running case: the cause that it was started to confirm.
        self._confirming: dict[str, Cause | None] = {}
        #: Whether the clients of first runs are forks of one process, which the lock does not promise to allow.
        self.forks = forks
        #: The runs that were removed because they failed only with forked clients.
        self.forked: tuple[Run, ...] = ()
        #: The runs whose failure the forks may explain.
        self.perhaps_forked: tuple[Run, ...] = ()
        #: The number of random cases that showed nothing new.
        self.forgotten = 0
        self._forgotten_chances: Chances = {}
        #: By run directory: the wrong answers that were exempt as caution. It includes the runs that were removed.
        self.contradicted: dict[Path, int] = {}
        #: The requests that each fault-free trace has recorded.
        self.protocol: dict[Situation, list[Request]] = {}
        #: By what a failed basic check tried: the run that repeated its calls. That run only explains the failure.
        self.repeated_checks: dict[str, Attempt] = {}
        #: For each cause that shrinking has reduced to a shortest sequence, the topics of that sequence's actions.
        self.reduced: dict[Cause, frozenset[str]] = {}

    # Runs of cases

    @property
    def runs(self) -> list[Run]:
        return list(self._runs)

    def of(self, name: str) -> list[Run]:
        """Return the runs of one case."""
        return [run for run in self._runs if run.name == name]

    def repeats_of(self, run: Run) -> list[Attempt]:
        """Return the runs of the same case that followed `run`."""
        runs = self.of(run.name)
        return [later.attempt for later in runs[runs.index(run) + 1 :]]

    def begin(self, name: str, confirms: Cause | None) -> None:
        """Note the purpose of a run that is starting, in case the end of the test cancels it."""
        self._confirming[name] = confirms

    def add(self, attempt: Attempt, *, confirms: Cause | None = None, earlier: tuple[str, ...] = ()) -> Run:
        if (title_of := attempt.case.title_of) is not None:
            attempt = replace(attempt, case=replace(attempt.case, title=title_of(attempt.evidence)))
        run = Run(attempt, root_causes.causes_of(attempt), confirms, earlier)
        self.append(run)
        return run

    def add_cut_short(self, attempt: Attempt) -> None:
        """Add a run that the end of the test has cancelled. It may have confirmed its cause by then."""
        self.add(attempt, confirms=self._confirming.get(attempt.case.name))

    def append(self, run: Run) -> None:
        self._runs.append(run)
        self.count_answers(run.attempt)

    def count_answers(self, attempt: Attempt) -> None:
        if count := release_answers.contradicted(attempt.evidence.results.claims):
            self.contradicted = {
                **self.contradicted,
                attempt.outcome.folder.path: count,
            }  # a snapshot shares the old one

    def prepend(self, run: Run) -> None:
        """Add a run before all others, since the first run of a cause is the example in its report."""
        self._runs.insert(0, run)

    def remove(self, runs: Collection[Run]) -> None:
        self._runs = [run for run in self._runs if run not in runs]

    def forget(self, name: str) -> None:
        """Remove the runs of a random case, and count the case."""
        self._forgotten_chances = total([self._forgotten_chances, *(run.attempt.chances for run in self.of(name))])
        self.remove(self.of(name))
        self._confirming.pop(name, None)
        self.forgotten += 1

    @property
    def chances(self) -> dict[str, FaultCounts]:
        """The sum of the runs' chances, with those of the forgotten cases."""
        return total([self._forgotten_chances, *(run.attempt.chances for run in self._runs)])

    def without(self, runs: Collection[Run]) -> RunLog:
        """Return a copy that lacks these runs. Another thread can read it while the test goes on."""
        snapshot = copy.copy(self)
        snapshot.remove(runs)
        snapshot._rounds = list(self._rounds)
        snapshot.protocol = dict(self.protocol)
        return snapshot

    # Forked clients

    def end_forks(self, forked: Iterable[Run], perhaps_forked: Iterable[Run]) -> None:
        """Note that later clients start separately, and remove what the forks have invalidated."""
        self.forks = False
        self.forked = tuple(forked)
        self.perhaps_forked = tuple(perhaps_forked)
        self.remove(self.forked)
        # The basic checks run again without forks, unless they have corrected a promise that later cases rely on.
        if not self.observed:
            self._rounds = []

    # Basic checks

    def add_basics(self, answers: Sequence[CheckResult]) -> None:
        self._rounds.append(answers)

    @property
    def basics(self) -> list[BasicCheck]:
        rounds = [{answer.tried: answer for answer in each} for each in self._rounds]
        all_tried = dict.fromkeys(tried for each in rounds for tried in each)
        return [_basic_check(number, tried, rounds) for number, tried in enumerate(all_tried, 1)]

    @property
    def observed(self) -> dict[str, Any]:
        """The promises that the basic checks contradict, each with the value that it has in fact."""
        wrong = (check.answer for check in self.basics if check.confirmed and check.answer.observed is not None)
        return {answer.promise: answer.observed for answer in wrong if answer.promise}


def _basic_check(number: int, tried: str, rounds: Sequence[Mapping[str, CheckResult]]) -> BasicCheck:
    answers = [each[tried] for each in rounds if tried in each]
    wrong = [answer for answer in answers if answer.mark is CheckStatus.WRONG]
    if wrong:
        worst = wrong[-1]
    elif answers[0].mark is CheckStatus.UNKNOWN:  # a later round only settles a check that was unclear at first
        worst = answers[-1]
    else:
        worst = answers[0]

    if len(rounds) == 1:
        again = None
    elif tried in rounds[-1]:
        again = rounds[-1][tried].mark
    else:
        again = CheckStatus.UNKNOWN  # a round ends early if even a free lock fails, which disputes nothing
    return BasicCheck(f"try.{number}", worst, again)
