"""FROZEN: the triggers under which earlier releases reported a failure of `fencepost test`.

Users' accepted files and stored findings have these IDs, so no rule here may change, however today's causes do. Only
add to it, when a release gives a failure another ID. See also `fencepost.results.bugs.former_ids`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from checker.claims import acquire_timeouts, availability, log_messages, release_answers, unexpected_exceptions
from checker.claims.catalog import EXCLUSION
from checker.severity import worst_first
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.contention_cases import CONTENTION
from fencepost.campaigns.locktest.cases.server_cases import CLOCK_JUMP
from fencepost.campaigns.locktest.judging import root_causes, triggers
from fencepost.campaigns.locktest.judging.failures import Found
from fencepost.results.bugs.failure import Trigger
from fencepost.results.lock_test import BASICS

#: A claim and a trigger, which make a signature.
Named = tuple[str, Trigger]


def of_failure(failure: Found, all_found: Sequence[Found]) -> list[Named]:
    """Return the claims and triggers under which earlier releases reported a failure, the most exact first."""
    cause = failure.cause
    if cause.ending == root_causes.CLIENT_EXIT:  # they reported only the exits of nodes
        return []
    if cause.claim == log_messages.CLAIM:  # they read no logs
        return []
    if failure.failure.claim == BASICS and cause.claim == unexpected_exceptions.CLAIM:  # they called it a stuck lock
        stuck = dataclasses.replace(failure, cause=cause._replace(claim=availability.CLAIM))
        return [(availability.CLAIM, failure.plain_trigger), *of_failure(stuck, all_found)]
    if cause.circumstance == root_causes.KEEPS_FAILING.format("release"):  # they saw it as a stuck lock
        return [(availability.CLAIM, failure.plain_trigger)]
    if cause.circumstance.endswith(root_causes.KEEPS_FAILING.format("")):  # and did not check the other calls
        return []
    named = list(dict.fromkeys(_before_details(failure, all_found)))
    if triggers.details(cause):
        named.insert(0, (cause.claim, failure.plain_trigger))
    if cause.panic:  # all exits with one code had one ID
        without_panic = triggers.details(cause._replace(panic=""))
        named.insert(0, (cause.claim, triggers.with_details(failure.plain_trigger, *without_panic)))
    if cause.circumstance.startswith("fault at the "):  # the nodes had no roles while their leader was unknown
        unaimed = cause._replace(circumstance="after the fault began")
        for earlier in dict.fromkeys((unaimed, unaimed._replace(panic=""))):
            named.append((cause.claim, triggers.with_details(failure.plain_trigger, *triggers.details(earlier))))
    follows_jump = cause.origin == CLOCK_JUMP or cause.fault in ("clock-forward", "clock-back")
    if cause.claim == release_answers.CLAIM and follows_jump:
        named += _of_second_holders(failure, all_found)
    return named


def _of_second_holders(failure: Found, all_found: Sequence[Found]) -> Iterator[Named]:
    """Yield the names of the overlaps under the same clock jump, which used to exempt every answer."""
    for other in all_found:
        if other.cause.claim in EXCLUSION and other.cause.fault == failure.cause.fault and other.failure.trigger:
            yield other.cause.claim, other.failure.trigger
            yield from of_failure(other, all_found)


def _before_details(failure: Found, all_found: Sequence[Found]) -> Iterator[Named]:
    """Yield the names from before a cluster's trigger had the role of the fault's target, and how a node died."""
    cause = failure.cause
    if _preceded_its_faults(failure) or _was_taken_for_a_short_lease(failure):
        yield cause.claim, Trigger(NO_FAULT, fault="")  # whatever its case was about
    roots = [failure, *(other for other in all_found if other is not failure and _was_filed_under(failure, other))]
    named = [(root.cause.claim, _without_winner(root.plain_trigger)) for root in roots]
    if not failure.runs and cause.claim == acquire_timeouts.CLAIM:  # a waiter that hung counted as this claim
        named.append((availability.CLAIM, _without_winner(failure.plain_trigger)))
    if cause.won_by:
        yield named[0]
    yield from ((claim, replace(trigger, fault=None)) for claim, trigger in named)
    on_files = any(request.file for run in failure.runs for request in run.attempt.evidence.wire)
    if cause.late and on_files:  # only contention found a file lock's races
        yield cause.claim, Trigger(CONTENTION, fault="")


def _without_winner(trigger: Trigger) -> Trigger:
    """Return the trigger without the request of a race in free contention, which has no call."""
    return trigger if trigger.call else replace(trigger, request="")


def _preceded_its_faults(failure: Found) -> bool:
    cause = failure.cause
    if not cause.faultless or cause.origin == NO_FAULT or cause.fault:
        return False
    return any(root_causes.precedes_faults(run.attempt, run.causes[cause]) for run in failure.runs)


def _was_taken_for_a_short_lease(failure: Found) -> bool:
    """Return whether a grant that was never written, or whose file was removed, ended in its lease's last second."""
    cause = failure.cause
    if cause.faultless or cause.fault:
        return False
    blames = (root_causes.blame_of(run.attempt, run.causes[cause]) for run in failure.runs)
    return any(blame.lost_in_last_second and not blame.short_lease for blame in blames)


def _was_filed_under(failure: Found, root: Found) -> bool:
    """Return whether an earlier release gave `failure` the ID of `root`."""
    if any(root.cause in run.causes for run in failure.runs):  # a run had one cause
        return worst_first(root.cause.claim) <= worst_first(failure.cause.claim)
    if failure.cause.claim != root.cause.claim or not root.runs:
        return False
    if not failure.runs:
        return root.clues.faultless
    if root.clues.faultless:
        return failure.cause.late is None and root.cause.origin == NO_FAULT
    return failure.cause.origin == CONTENTION and root.cause.late is not None
