"""Chooses what a test runs next, from its planned cases and its runs so far. It starts nothing, and keeps no state.

1. Every planned case runs once. Only the time limit leaves one out.
2. A violation is rerun on a server of its own until it recurs, in its shortest case first. A case without a clear
   result is repeated once, and once more if it turned out too short for the service. If it lacked CPU, it runs again
   while nothing else does: a required node fault at once, while its cluster is there, and otherwise last.
3. Each rerun asks a *question*: whether a cause recurs, or whether a kind of fault can give a result. A question is
   dropped once `RERUNS_MAX` reruns have left it open. That is the only budget.
4. The order is by `Value`, and then each kind of fault has a case before any has two. Among equals the longest goes
   first, so that the others overlap with it. Under a time limit they keep the plan's order, the most telling first.
5. If a suite's time limit cannot fit every case, those of usual value go in the order of their last run, oldest first.
6. Under a time limit, a *suspect* comes before all new cases: a violation that is no failure until it has recurred.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from functools import cache, partial
from typing import NamedTuple

from checker import Finding
from checker.faults.exemptions import STARVATION
from checker.grouping import grouped
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause
from fencepost.campaigns.locktest.judging import confirmation, doubts
from fencepost.campaigns.locktest.judging.run_log import Run, RunLog
from fencepost.results.lock_test import State

#: The reruns that may leave one question open, and the runs of one case apart from its confirmations.
RERUNS_MAX, RUNS_MAX = 4, 3
#: The question whether a case that passed without enough CPU missed a violation. It is about the machine, not a fault.
STARVED = "starved"


class Value(IntEnum):
    #: Other cases wait for its result.
    URGENT = auto()
    #: A node fault that a test of a replicated service must not go without.
    REQUIRED = auto()
    NEW_FAULT = auto()
    RERUN = auto()
    USUAL = auto()
    #: It needs the machine to itself.
    QUIET = auto()
    LAST = auto()


@dataclass(frozen=True, slots=True)
class Job:
    """A run of `case` that is to be made for the planned case `name`. `seconds` is its expected duration."""

    name: str
    case: Case
    #: Its kind of fault.
    kind: str
    seconds: float
    value: Value = Value.USUAL
    on_cluster: bool = False
    #: Whether an idle cluster suits it, so that its first run need not wait for a start.
    has_cluster: bool = False
    #: Whether the service has proved slower than the latest run allowed for.
    outdated: bool = False
    #: Whether it is one of the node faults that run before all other cases.
    required: bool = False
    #: None for a first run.
    question: Hashable = None
    confirms: Cause | None = None
    #: Whether it confirms a suspect, under a time limit.
    decides: bool = False
    #: Whether no other job may run beside it.
    quiet: bool = False
    #: Whether its violations are to be confirmed in a shorter case instead.
    shrinks: bool = False
    #: How recently an earlier suite run had its case (`LockTestSpec.recency`).
    recency: int = 0

    @property
    def precedence(self) -> tuple[Value, int]:
        """A sort key. An essential case keeps its priority even if it ran in a recent suite."""
        gives_way = self.recency and self.value is Value.USUAL and not self.case.essential
        return self.value, self.recency if gives_way else 0


class Done(NamedTuple):
    """A finished job, the case with which to repeat it, and for each of its violations the reruns to try in turn."""

    job: Job
    run: Run
    repeat: Case
    confirmations: Sequence[Sequence[tuple[Cause, Case]]] = ()

    @property
    def lacked_cpu(self) -> bool:
        """Whether the run's clients or servers were starved."""
        return self.run.attempt.starved or any(map(_is_of_starvation, self.run.attempt.doubts))


def _is_of_starvation(doubt: Finding) -> bool:
    return doubt.data.get("kind") == STARVATION


def next_cases(
    planned: Sequence[Job],
    done: Sequence[Done],
    running: Collection[Job],
    log: RunLog,
    spare_s: float = math.inf,
) -> list[Job]:
    """Return the jobs that are worth starting, the best first. `spare_s` is the time that the test has left."""
    limited = math.isfinite(spare_s)
    wanted = _wanted(planned, done, running, log, limited=limited)
    if not limited:
        wanted.sort(key=_longest_first)
    begun = {job.name for job in running} | {one.job.name for one in done}
    turns = Counter(job.kind for job in planned if job.name in begun)
    ranked = []
    for job in wanted:
        turn = turns[job.kind]
        if job.question is None:
            turns[job.kind] += 1
        value = _value(job, first_of_kind=turn == 0, limited=limited)
        valued = job if value is job.value else replace(job, value=value)
        ranked.append(((valued.precedence, not job.decides, not job.quiet, turn if limited else 0), valued))
    return [job for _, job in sorted(ranked, key=lambda one: one[0])]


def _longest_first(job: Job) -> float:
    """Return a sort key. A confirmation is the exception, since the shortest case makes the best example."""
    return job.seconds if job.confirms else -job.seconds


def _value(job: Job, *, first_of_kind: bool, limited: bool) -> Value:
    if job.decides:
        return Value.URGENT
    if job.quiet:
        return Value.URGENT if job.required else Value.QUIET
    if job.confirms and not limited:
        # The confirmations of one cause run in series, so a late start would delay the end of the test.
        return Value.URGENT
    if job.value is Value.USUAL and first_of_kind:
        return Value.NEW_FAULT
    return job.value


def _wanted(
    planned: Sequence[Job], done: Sequence[Done], running: Collection[Job], log: RunLog, *, limited: bool
) -> list[Job]:
    """Return the next run of each planned case that needs one, and whose question has reruns left."""
    history = grouped(done, lambda one: one.job.name)
    spent = _spent(done, running, log)
    busy = {job.name for job in running}
    is_repeated = cache(partial(confirmation.is_repeated, log))
    is_suspect = cache(lambda cause: limited and not confirmation.is_confirmed(log, cause))
    wanted = []
    for job in planned:
        if job.name in busy:
            continue
        options = _reruns(job, history[job.name], log, is_repeated, is_suspect) if job.name in history else [job]
        chosen = next((option for option in options if spent[option.question] < RERUNS_MAX), None)
        if chosen is None:
            continue
        wanted.append(chosen)
        # The confirmations of one cause run in series, so a waiting one uses none of the budget yet.
        if chosen.question and not chosen.confirms:
            spent[chosen.question] += 1
    return wanted


def _spent(done: Sequence[Done], running: Collection[Job], log: RunLog) -> Counter[Hashable]:
    """Return how many reruns each question has used."""
    in_vain = (one.job for one in done if one.job.question and _left_open(one, log))
    return Counter(job.question for job in (*in_vain, *running) if job.question)


def _left_open(rerun: Done, log: RunLog) -> bool:
    """Return whether a rerun counts against the budget. Only a repeat that gave its case a result does not."""
    return bool(rerun.job.confirms) or rerun.job.question == STARVED or confirmation.wants_repeat(log, rerun.run.name)


class _History:
    """The finished jobs of one case."""

    def __init__(self, done: Sequence[Done]) -> None:
        self.done = done
        #: The first run and its repeats, without the confirmations.
        self.own = [one for one in done if one.job.confirms is None]
        self.last = self.own[-1]
        self.attempt = self.last.run.attempt
        self.repeats = [one.job for one in self.own if one.job.question]
        #: Whether the latest run of any kind lacked CPU.
        self.starved = done[-1].run.attempt.starved

    @property
    def is_clear(self) -> bool:
        """Whether the first run gave a result that no repeat would improve."""
        return len(self.own) == 1 and not (self.attempt.gap or self.attempt.doubts or self.starved)


def _reruns(
    job: Job,
    done: Sequence[Done],
    log: RunLog,
    is_repeated: Callable[[Cause], bool],
    is_suspect: Callable[[Cause], bool],
) -> Iterator[Job]:
    """Yield the reruns that a case's runs call for, the most useful first."""
    history = _History(done)
    unconfirmed = [steps for one in history.own for steps in one.confirmations if not is_repeated(steps[0][0])]
    unconfirmed.sort(key=lambda steps: not is_suspect(steps[0][0]))
    if unconfirmed and job.shrinks and not confirmation.cases_interfere(log):
        # The time may be up before a shorter case is found.
        unconfirmed = [steps for steps in unconfirmed if is_suspect(steps[0][0])]
    if history.is_clear and not unconfirmed and not job.outdated:
        return
    rerun = replace(job, value=min(job.value, Value.RERUN))
    for steps in unconfirmed:
        yield from _confirmation(replace(rerun, decides=is_suspect(steps[0][0])), steps, history, log)
    attempt = history.attempt
    if attempt.unmet and attempt.case.fallback is not None and not history.last.run.causes:
        yield replace(rerun, case=attempt.case.fallback)
    yield from _repeats(replace(rerun, case=history.last.repeat), history, log, is_random=job.value is Value.LAST)


def _confirmation(job: Job, steps: Sequence[tuple[Cause, Case]], history: _History, log: RunLog) -> Iterator[Job]:
    """Yield the first of the `steps` that has not been tried yet, if there is one."""
    question: Hashable = steps[0][0].kin
    tried = sum(one.job.question == question for one in history.done)
    shared_a_server = not (history.attempt.case.own_server or job.on_cluster)
    if shared_a_server and confirmation.cases_interfere(log):
        # Only a run of this very case can show that other cases broke it.
        question = job.name
        if confirmation.passed_alone(log, history.last.run.name):
            return
        tried = len(history.done) - len(history.own)
    if tried < len(steps):
        cause, case = steps[tried]
        quiet = history.starved and tried > 0
        required = job.required and not quiet
        yield replace(job, case=case, question=question, confirms=cause, quiet=quiet, required=required)


def _repeats(job: Job, history: _History, log: RunLog, *, is_random: bool) -> Iterator[Job]:
    """Yield the ordinary runs that could give a case a clearer result."""
    attempt = history.attempt
    inapplicable = attempt.case.optional and attempt.state is State.NOT_EXERCISED and not job.outdated
    if inapplicable or len(history.repeats) + 1 >= RUNS_MAX:
        return
    failed = bool(history.last.run.causes)
    # A cluster case costs too much to repeat a pass, and another random case is worth as much as a repeat.
    has_cheap_repeat = not (history.repeats or job.on_cluster or is_random)
    if job.outdated and not failed:
        yield replace(job, question=job.name)
    elif confirmation.wants_repeat(log, history.last.run.name):
        yield from _clarifications(job, history, log)
    elif history.starved and has_cheap_repeat and not failed:
        yield replace(job, question=STARVED, value=Value.LAST)


def _clarifications(job: Job, history: _History, log: RunLog) -> Iterator[Job]:
    """Yield the repeats of a case with a gap or a doubt. Only a lack of CPU justifies a second one."""
    attempt = history.attempt
    lacked_cpu = _lacked_cpu(history, log)
    was_repeated = any(not repeat.outdated for repeat in history.repeats)
    # A cluster case costs too much to try it under the same load again.
    if not was_repeated and not (lacked_cpu and job.on_cluster):
        yield replace(job, question=(job.kind, attempt.state))
    if lacked_cpu:
        seconds = max(job.seconds, attempt.seconds)
        # If it lacks CPU even then, another program is the cause, and may have ended by the end of the test.
        required = job.required and not history.last.job.quiet
        yield replace(job, question=(job.kind, attempt.state, STARVED), quiet=True, seconds=seconds, required=required)


def _lacked_cpu(history: _History, log: RunLog) -> bool:
    """Return whether starvation of the clients or the servers may explain a result that would block the verdict."""
    attempt = history.attempt
    open_doubts = doubts.unsettled(log, history.own[0].run) + attempt.doubts
    if any(map(_is_of_starvation, open_doubts)):
        return True
    blocking_gap = attempt.unexplained or (attempt.case.essential and attempt.gap is not None)
    return history.starved and (bool(open_doubts) or blocking_gap)


def undecided_for_lack_of_cpu(done: Sequence[Done], log: RunLog) -> list[Job]:
    """Return the latest job of each case that starvation has left without a result."""
    histories = map(_History, grouped(done, lambda one: one.job.name).values())
    undecided = (one for one in histories if confirmation.wants_repeat(log, one.last.run.name))
    return [history.last.job for history in undecided if _lacked_cpu(history, log)]
