"""Gives a failure of `fencepost test` its trigger, from which its bug ID is made.

A trigger must be the same from run to run, so it depends on the cause, and not on which case confirmed it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations

from msgspec.structs import replace

from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.case_scenario import Cause
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.results.bugs.failure import Trigger


def plain(cause: Cause, requests: str, *, faultless: bool) -> Trigger:
    """Return the trigger of a cause, without its `details`. `requests` names the requests at fault."""
    if cause.late is not None:
        # A lost request, a lost reply and an error reply are one situation, so its name must fit them all.
        fault = "request delayed" if cause.late else "request failed"
        return Trigger(NO_FAULT if faultless else fault, cause.origin, requests, fault="")
    if not faultless:
        return Trigger(cause.origin, request=cause.won_by, fault=cause.fault)
    situation = NO_FAULT if cause.origin == NO_FAULT else f"{NO_FAULT}: {cause.origin}"
    return Trigger(situation, "", cause.won_by, "")


def details(cause: Cause) -> list[str]:
    """Return what tells apart the causes that one fault of a cluster exposes."""
    return [detail for detail in (cause.circumstance, cause.ending, cause.panic) if detail]


def with_details(trigger: Trigger, *added: str) -> Trigger:
    return replace(trigger, situation=", ".join([trigger.situation, *added]))


def of_period(cause: Cause) -> Trigger:
    """Return the whole trigger of a cause in a search, which blames no request."""
    return with_details(plain(cause, "", faultless=cause.faultless), *details(cause))


def of_longer_test(trigger: Trigger, cause: Cause, log: RunLog) -> Iterator[Trigger]:
    """Yield the triggers that a longer test can give the same bug, if it fails at up to two more requests there."""
    if not trigger.call:
        return
    own = set(trigger.request.split(" and "))
    aims = filter(None, (run.attempt.case.request for run in log.runs))
    tried = {aim.label for aim in aims if (aim.call, aim.late) == (trigger.call, cause.late)}
    traces = ({request.label for request in requests} for requests in log.protocol.values())
    untried = sorted({label for trace in traces if own <= trace for label in trace} - own - tried)
    for more in (*combinations(untried, 1), *combinations(untried, 2)):
        yield replace(trigger, request=in_order(own.union(more), log))


def in_order(labels: set[str], log: RunLog) -> str:
    """Return the labels of requests, joined in the order in which the lock sends them."""
    traces = ([request.label for request in requests] for requests in log.protocol.values())
    sent = next((trace for trace in traces if labels.issubset(trace)), [])
    return " and ".join(label for label in dict.fromkeys([*sent, *sorted(labels)]) if label in labels)
