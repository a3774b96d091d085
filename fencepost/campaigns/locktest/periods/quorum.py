"""Learns the kind of quorum of a searched cluster, which decides whether a majority owes service after a swap.

Most clusters show a fixed quorum by serving after their first swap. Only one that stalls instead is measured, with the
probe of `test`, since that costs a cluster and half a minute.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace

from checker import Finding, Options
from checker.check import exemptions_of
from checker.faults.threats import UNKNOWN_QUORUM
from checker.promises import Quorum
from checker.service.quorums import Quorums
from fencepost.campaigns.locktest.cases.case_scenario import Case
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.clusters import quorum_probe
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.attempt import Attempt


async def learn(plan: Plan, attempt: Attempt, run: Callable[[Case], Awaitable[Evidence]]) -> Quorum | None:
    """Give the later periods the kind of quorum that a period shows, or leaves to be measured with `run`. Return it."""
    if not (quorum := plan.subject.promises.quorum or plan.base.quorum):
        history = attempt.evidence.history
        quorum = Quorums(history, exemptions_of(history.operations, attempt.evidence.timeline, Options())).kind
    if quorum is None and any(map(_is_stall, attempt.doubts)):
        quorum = await _measured(plan, attempt, run)
    if quorum is not None and plan.subject.promises.quorum is None:
        plan.base = replace(plan.base, quorum=quorum)
    return quorum


def has_only_stalled(attempt: Attempt) -> bool:
    """Return whether all that keeps a period from passing is a stall which the kind of quorum decides."""
    has_more = attempt.violations or attempt.error
    return bool(attempt.doubts) and all(map(_is_stall, attempt.doubts)) and not has_more


def _is_stall(doubt: Finding) -> bool:
    return doubt.data.get("kind") == UNKNOWN_QUORUM


async def _measured(plan: Plan, attempt: Attempt, run: Callable[[Case], Awaitable[Evidence]]) -> Quorum:
    if not plan.by_majority:  # a replica that has just returned need not be fit for promotion
        return "shrinks"
    leaders = attempt.evidence.timeline.leaders
    return await quorum_probe.measure(plan.subject, plan.base, plan.aim(leaders[-1].node if leaders else None, {}), run)
