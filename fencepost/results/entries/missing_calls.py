"""Finds the calls without which a finding's own calls would not be a violation.

A finding cites the calls that contradict each other, given the rest of the history. Sometimes the rest matters: two
grants whose replies crossed overlap only because a third one leaves no room for the other order. A reader who checks
the cited calls alone would then find nothing wrong. So they are checked here in the same way, and if they pass, the
fewest calls are added that make them fail again. These may be calls on other locks, which show that the holder's server
kept serving during a fault.

A grant is added together with its renewals and its release. Without them it could overlap where it never did.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

import msgspec

import checker
from checker import minimal_counterexample
from checker.claims import fencing, leases, linearizable, sole_holder
from checker.claims.catalog import EXCLUSION, OF_ONE_CALL
from checker.explain import renewals
from checker.grouping import grouped
from checker.history import HistoryError
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import Operation
from checker.severity import is_safety
from checker.verdict import Finding, Verdict
from fencepost.results.entries.history_view import HistoryView

#: The grants nearest to the finding that are tried. Each costs one check of at most that many grants.
GRANTS_MAX = 40
#: The claims that a set of calls violates whatever else happened. A lock that is stuck or late is not such a case.
_CLAIMS = {*EXCLUSION, *filter(is_safety, OF_ONE_CALL), linearizable.CLAIM, leases.CLAIM} - {sole_holder.CLAIM}


def needed(finding: Finding, view: HistoryView) -> set[int]:
    """Return the indexes of the calls that are the violation: those of the finding, and those that these rest on."""
    details = finding.details
    cited = {call.index for call in finding.operations} | _origins(finding, view)
    cited |= _renewals(cited, finding, view) | set(details.renewals)
    if details.late_renewal is not None:
        cited.add(details.late_renewal)
    cited |= _releases(cited, finding, view) | set(details.witness.events)
    return cited | _missing(finding.claim, finding, cited, view)


def _releases(cited: Collection[int], finding: Finding, view: HistoryView) -> set[int]:
    """Return each cited grant's last release that began before the violation. Its answer says if the grant ended."""
    if finding.claim == fencing.CLAIM:
        return set()
    end = max((call.end or call.index for call in finding.operations), default=0)
    on_lock = [call for call in view.operations if call.key == finding.key and call.index < end]
    return {own[-1].index for grant, own in calls_by_grant(on_lock, ("release",)).items() if grant in cited and own}


def _origins(finding: Finding, view: HistoryView) -> set[int]:
    """Return the acquires that got the tokens which the finding's calls use."""
    used = {(call.key, call.token) for call in finding.operations if call.token is not None}
    used -= {(call.key, call.token) for call in finding.operations if call.f == "acquire"}
    last = max((call.index for call in finding.operations), default=-1)
    return {one.index for one in view.grants if one.fenced and one.index < last and (one.key, one.token) in used}


def _renewals(cited: Collection[int], finding: Finding, view: HistoryView) -> set[int]:
    """Return the renewals that kept each cited grant until the last one was seen, or that confirmed it after that."""
    answers = [call for call in finding.operations if call.f in ("acquire", "inspect") and call.end is not None]
    seen = max((call.end or 0 for call in answers), default=-1)
    last = max(answers, key=lambda call: call.end or 0, default=None)
    found = set()
    for grant in (grant for grant in view.grants if grant.index in cited and grant.lease is not None):
        before, after = renewals.around(grant.renewals, seen)
        # The last holder's later renewals add nothing: its grant is the violation. Nor do those of a stuck lock.
        is_complete = last is None or grant.index == last.index or not is_safety(finding.claim)
        found |= {call.index for call in (before, None if is_complete else after) if call is not None}
    return found


def _missing(claim: str, finding: Finding, cited: Collection[int], view: HistoryView) -> set[int]:
    """Return the indexes of the calls that must be added to the `cited` ones for them to violate the claim."""
    if claim not in _CLAIMS or not finding.operations or finding.details.kind == "late":
        return set()
    own = [one for one in view.operations if one.index in cited]
    faults = [event for event in view.events if not isinstance(event.process, int)]
    options = replace(view.options, coverage={}, plan=None, evidence=None)
    named = {one.index for one in finding.operations}

    # Added calls may be a violation of their own, which shares a grant with this one.
    last = max(finding.operations, key=lambda call: call.end or call.index).index
    wanted = {last} if claim in OF_ONE_CALL else named

    def violates(groups: Iterable[Sequence[Operation]]) -> bool:
        calls = [*own, *(one for group in groups for one in group)]
        kept = {event.index: event for one in calls for event in (one.invoke, one.completion) if event is not None}
        events = sorted([*faults, *kept.values()], key=lambda event: event.index)
        try:
            part = [msgspec.structs.replace(event, index=index) for index, event in enumerate(events)]
            found = checker.check(part, [claim], options).claims[claim].findings
        except HistoryError:
            return False
        invalid = (one for one in found if one.verdict is Verdict.INVALID)
        return any(events[call.index].index in wanted for one in invalid for call in one.operations)

    if violates(()):
        return set()
    keys = {one.key for one in own}
    related = [one for one in view.operations if one.key in keys]
    if claim == linearizable.CLAIM:
        if finding.key is None:
            related = list(view.operations)
        part = None
        if len(related) <= minimal_counterexample.OPERATIONS_MAX_FOR_PARTS:
            part = minimal_counterexample.smallest(related, list(cited), several_keys=finding.key is None)
        return {one.index for one in part or ()} - set(cited)
    groups = _nearest_grants(related, named)
    if not violates(groups):
        groups = _on_any_lock(view.operations, violates)
    for group in reversed(groups):
        if violates(fewer := [other for other in groups if other is not group]):
            groups = fewer
    added = [one for group in groups for one in group]
    end = max(call.end or call.index for call in finding.operations)
    for late in reversed([one for one in added if end < one.index]):  # such a release cannot undo the violation
        if violates([rest := [one for one in added if one is not late]]):
            added = rest
    return {one.index for one in added} - set(cited)


def _on_any_lock(
    operations: Sequence[Operation], violates: Callable[[list[list[Operation]]], bool]
) -> list[list[Operation]]:
    """Return the fewest grants and other calls of the whole history that make a violation; none if it is too long."""
    by_key = grouped(operations, lambda call: call.key)
    used = {grant: own for calls in by_key.values() for grant, own in calls_by_grant(calls).items()}
    of_grants = {one.index for calls in used.values() for one in calls}

    def groups(calls: Sequence[Operation]) -> list[list[Operation]]:
        return [[one, *used.get(one.index, ())] for one in calls]

    first = [one for one in operations if one.index not in of_grants]
    if len(operations) > minimal_counterexample.OPERATIONS_MAX_FOR_PARTS or not violates(groups(first)):
        return []
    return groups(minimal_counterexample.reduced(first, lambda kept: violates(groups(kept)), lambda _, kept: [*kept]))


def _nearest_grants(operations: Sequence[Operation], named: Collection[int]) -> list[list[Operation]]:
    """Return the calls of each grant near the positions in `named`, and each call of no known grant, nearest first."""
    used = calls_by_grant(operations)
    of_grants = {one.index for calls in used.values() for one in calls}
    first = [one for one in operations if one.index not in of_grants]
    first.sort(key=lambda one: min(abs(end - index) for index in named for end in (one.index, one.end)))
    # A refusal shows that a grant had outlived a stall, which would excuse its loss. It must not crowd grants out.
    refusals = [one for one in first[:GRANTS_MAX] if one.outcome == "fail"]
    grants = [one for one in first if one.outcome != "fail"][:GRANTS_MAX]
    return [[one, *used.get(one.index, ())] for one in (*grants, *refusals)]
