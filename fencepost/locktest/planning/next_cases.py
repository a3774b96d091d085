"""Chooses what a test runs next, from its planned cases and its runs so far. It starts nothing, and keeps no state.

1. Every planned case runs once. Only the time limit leaves one out.
2. A violation is rerun alone until it recurs, in its shortest case first. A case without a clear result is repeated
   once, and once more if it lacked CPU or turned out too short for the service.
3. Each rerun asks a *question*: whether a cause recurs, or whether a kind of fault can give a result. A question is
   dropped once `RERUNS_MAX` reruns have left it open. That is the only budget.
4. The order is by `Value`, and then each kind of fault has a case before any has two. Among equals the longest goes
   first, so that the others overlap with it. Under a time limit they keep the plan's order, the most telling first.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from functools import cache, partial
from typing import NamedTuple

from checker.faults.exemptions import STARVATION
from fencepost.locktest.cases.case_scenario import Case, Cause
from fencepost.locktest.judging import confirmation, doubts
from fencepost.locktest.judging.run_log import Run, RunLog
from fencepost.locktest.results.result import State

#: The reruns that may leave one question open, and the runs of one case apart from its confirmations.
RERUNS_MAX, RUNS_MAX = 4, 3
#: The question whether a case that passed without enough CPU missed a violation. It is about the machine, not a fault.
STARVED = "starved"


class Value(IntEnum):
    #: Other cases wait for its result.
    URGENT = auto()
    NEW_FAULT = auto()
    RERUN = auto()
    USUAL = auto()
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
    #: Whether the service has proved slower than the latest run allowed for.
    outdated: bool = False
    #: None for a first run.
    question: Hashable = None
    confirms: Cause | None = None
    #: Whether it must wait until few other cases run.
    quiet: bool = False
    #: Whether its violations are to be confirmed in a shorter case instead.
    shrinks: bool = False


class Done(NamedTuple):
    """A finished job, the case with which to repeat it, and for each of its violations the reruns to try in turn."""

    job: Job
    run: Run
    repeat: Case
    confirmations: Sequence[Sequence[tuple[Cause, Case]]] = ()


def next_cases(
    planned: Sequence[Job],
    done: Sequence[Done],
    running: Collection[Job],
    log: RunLog,
    spare_s: float = math.inf,
) -> list[Job]:
    """Return the jobs that are worth starting, the best first. `spare_s` is the time that the test has left."""
    history: dict[str, list[Done]] = {}
    for one in done:
        history.setdefault(one.job.name, []).append(one)
    costly = (one.job for one in done if one.job.question and _left_open(one, log))
    spent = Counter(job.question for job in (*costly, *running) if job.question)
    busy = {job.name for job in running}
    wanted = list[Job]()
    is_repeated = cache(partial(confirmation.is_repeated, log))
    for job in (one for one in planned if one.name not in busy):
        options = _reruns(job, history[job.name], log, is_repeated) if job.name in history else [job]
        if (chosen := next((one for one in options if spent[one.question] < RERUNS_MAX), None)) is not None:
            wanted.append(chosen)
            spent[chosen.question] += bool(chosen.question and not chosen.confirms)  # those of one cause take turns
    limited = math.isfinite(spare_s)
    turns = Counter(job.kind for job in planned if job.name in busy or job.name in history)
    ranked = []
    for job in wanted if limited else sorted(wanted, key=lambda one: one.seconds if one.confirms else -one.seconds):
        turn = turns[job.kind]
        turns[job.kind] += job.question is None
        value = Value.NEW_FAULT if job.value is Value.USUAL and not turn else job.value
        # The reruns of one cause follow one another, so they would be the last to end.
        value = Value.LAST if job.quiet else Value.URGENT if job.confirms and not limited else value
        ranked.append(((value, turn * limited), job if value is job.value else replace(job, value=value)))
    return [job for _, job in sorted(ranked, key=lambda one: one[0])]


def _left_open(rerun: Done, log: RunLog) -> bool:
    """Return whether a rerun counts against the budget. Only a repeat that gave its case a result does not."""
    return bool(rerun.job.confirms) or rerun.job.question == STARVED or confirmation.wants_repeat(log, rerun.run.name)


def _reruns(job: Job, history: Sequence[Done], log: RunLog, is_repeated: Callable[[Cause], bool]) -> Iterator[Job]:
    """Yield the reruns that a case's runs call for, the most useful first."""
    own = [one for one in history if one.job.confirms is None]
    last = own[-1]
    attempt = own[-1].run.attempt
    starved = history[-1].run.attempt.starved
    examples = [steps for one in own for steps in one.confirmations if not is_repeated(steps[0][0])]
    if examples and job.shrinks and not confirmation.cases_interfere(log):
        examples = []
    if not (examples or attempt.gap or attempt.doubts or starved or job.outdated or len(own) > 1):
        return
    random = job.value is Value.LAST  # another draw is worth as much as its repeat
    job = replace(job, value=min(job.value, Value.RERUN))
    for steps in examples:
        question: Hashable = steps[0][0].kin
        tried = sum(one.job.question == question for one in history)
        if not (attempt.case.own_server or job.on_cluster) and confirmation.cases_interfere(log):
            # Only a run of this very case can show that other cases broke it.
            question = job.name
            tried = len(steps) if confirmation.passed_alone(log, last.run.name) else len(history) - len(own)
        for cause, case in steps[tried:][:1]:
            yield replace(job, case=case, question=question, confirms=cause, quiet=starved and tried > 0)
    if attempt.unmet and attempt.case.fallback is not None and not last.run.causes:
        yield replace(job, case=attempt.case.fallback)
    repeats = [one.job for one in own if one.job.question]
    inapplicable = attempt.case.optional and attempt.state is State.NOT_EXERCISED and not job.outdated
    if inapplicable or len(repeats) + 1 >= RUNS_MAX:
        return
    job = replace(job, case=last.repeat)
    again = any(not one.outdated for one in repeats)
    if job.outdated and not last.run.causes:
        yield replace(job, question=job.name)
    elif confirmation.wants_repeat(log, last.run.name):
        open_doubts = doubts.unsettled(log, own[0].run) + attempt.doubts
        if not again or any(starved or one.data.get("kind") == STARVATION for one in open_doubts):  # also the servers'
            yield replace(job, question=(job.kind, attempt.state, again), quiet=again)
    elif starved and not (repeats or job.on_cluster or last.run.causes or random):
        yield replace(job, question=STARVED, value=Value.LAST)
