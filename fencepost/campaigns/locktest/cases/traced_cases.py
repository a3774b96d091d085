"""Chooses the cases that follow from the requests that the fault-free runs have recorded."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from fencepost.campaigns.locktest.cases import request_cases
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE, WAIT, Situation
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import HOLD_REQUEST

Traces = Mapping[Situation, Sequence[Request]]


def marked(situation: Situation, traces: Traces) -> list[Request]:
    """Return the situation's requests, with a mark on those that only an acquire of a held lock sends."""
    free = {one.label for one in traces[ACQUIRE]}
    return [replace(one, contended=situation.contended and one.label not in free) for one in traces[situation]]


def cases(subject: LockUnderTest, situation: Situation, traces: Traces) -> Iterator[Case]:
    """Yield a case for each fault at each request, except those that repeat the cases of another situation.

    `traces` must include the situation and `ACQUIRE`, and `WAIT` if the situation is contended.
    """
    if situation.late and not subject.thorough:
        return  # `combined_cases` has the faults that matter once the lock has changed hands
    # Until it gives up, a call on a held lock sends what a waiter sends.
    waiting = (
        {one.name for one in traces[WAIT] if not one.woken} if situation.contended and not situation.blocks else ()
    )
    # The same request may be conditional on a new lock, and unconditional on one that was used before.
    known = {one.name for one in traces[ACQUIRE] if situation.before}
    for request in marked(situation, traces):
        if request_cases.can_renew_late(subject, situation, request):
            yield request_cases.case(subject, situation, request, request_cases.HOLD_LATE)
        for fault in request_cases.faults(subject, request):
            repeats = request.name in waiting or (request.name in known and fault.name != HOLD_REQUEST)
            if subject.thorough or not repeats:
                yield request_cases.case(subject, situation, request, fault)
