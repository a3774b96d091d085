"""Says how much time a test needs if its limit is too short for a verdict."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Iterator
from contextvars import ContextVar

from msgspec.structs import replace

from fencepost.basics.exits import Exit
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.results.lock_test import LockTestResult

#: An estimate leaves out the repeats of unclear cases, the confirmation of a bug, and the clusters that those start.
MARGIN = 2
#: A plan that no case has measured also leaves out the service's own failovers.
UNMEASURED_MARGIN = 4
#: The time allowed for the first faults, if the end came before they were planned.
FAULTS_S = 120

_listener: ContextVar[Callable[[float], object]] = ContextVar("listener")


@contextlib.contextmanager
def reported_to(listener: Callable[[float], object]) -> Iterator[None]:
    """Pass the seconds that a test in the block needs to `listener`, as soon as it expects not to have them."""
    token = _listener.set(listener)
    try:
        yield
    finally:
        _listener.reset(token)


def report(estimate_s: float, *, measured: bool) -> str:
    """Report that a verdict takes `estimate_s`. Return the advice to print, unless a listener gives its own."""
    needs_s = estimate_s * (MARGIN if measured else UNMEASURED_MARGIN)
    if (listener := _listener.get(None)) is None:
        return f"; a cautious first estimate is --for {minutes(needs_s)}m"
    listener(needs_s)
    return ""


def noted(result: LockTestResult, agenda: Agenda) -> LockTestResult:
    """Return the result with the time that the test needs, if its limit has cost it a verdict or cases."""
    is_cut_short = math.isfinite(agenda.deadline_s) and (agenda.owed_s > 0 or not agenda.complete)
    if result.exit_code not in (Exit.UNKNOWN, Exit.COVERAGE) or result.unusable or not is_cut_short:
        if not result.left_out or agenda.whole_s <= result.seconds:
            return result
        note = f"the time limit left cases out; all cases would take about {minutes(agenda.whole_s)} min"
        return replace(result, notes=[*result.notes, note])
    return _needing(result, agenda.owed_s + (0 if agenda.complete else FAULTS_S))


def noted_in_search(result: LockTestResult) -> LockTestResult:
    """Return a search's result with the time that it needs, if no cluster got beyond its first period."""
    search = result.search
    if result.exit_code != Exit.COVERAGE or result.unusable or search is None:
        return result
    return result if search.faults or search.periods > search.clusters else _needing(result, FAULTS_S)


def _needing(result: LockTestResult, more_s: float) -> LockTestResult:
    needs_s = round(MARGIN * (result.seconds + more_s))
    if _listener.get(None) is not None:  # a suite advises on its own --for
        return replace(result, needs_s=needs_s)
    note = f"the time was too short for a verdict; allow this test {minutes(needs_s)} min"
    return replace(result, needs_s=needs_s, notes=[*result.notes, note])


def minutes(seconds: float) -> int:
    return math.ceil(seconds / 60)
