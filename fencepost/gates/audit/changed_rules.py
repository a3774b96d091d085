"""Lets an audit of an earlier release verify, although today's rules judge its histories otherwise.

Only the verdicts that a known change of the rules explains are taken as stated, and each gets a note. Any other
difference still means that the audit has been altered.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import checker
from checker import ClaimResult, Finding, Verdict
from checker.bounds import FREE_NS
from checker.claims import acquire_timeouts, availability, ghost_locks, node_exits
from checker.service import judge, outages
from checker.timeline import NANOSECONDS
from fencepost.basics import vocabulary

_OUTAGES = (outages.OUTAGE, outages.KEEPS_FAILING, outages.MINORITY_OUTAGE, outages.UNRECOVERED)
#: The kinds of finding that the fault of an uninvolved client used to exempt.
_EXEMPT_BY_CLIENTS = ("stuck", "hung", "exception", "no-progress", "not-had", "expired-late")


def as_released(today: checker.Results, stored: checker.Results) -> tuple[checker.Results, list[str]]:
    """Return the results that the earlier rules gave, and a note for each claim that today's rules judge otherwise."""
    changed = {name: stored.claims[name] for name in _changed(today, stored)}
    notes = []
    for name, then in changed.items():
        now = today.claims[name]
        reason = f": {now.findings[0].headline}" if now.findings else ""
        change = f"was {then.verdict.label}, and is {now.verdict.label} under the current rules"
        notes.append(f"{vocabulary.check(name)} {change}{reason}")
    return replace(today, claims={**today.claims, **changed}), notes


def _changed(today: checker.Results, stored: checker.Results) -> Iterator[str]:
    for name, now in today.claims.items():
        then = stored.claims.get(name)
        if then is None or then.verdict is now.verdict:
            continue
        stricter = now if Verdict.worst([now.verdict, then.verdict]) is now.verdict else then
        deciding = [finding for finding in stricter.findings if finding.verdict is stricter.verdict]
        changed = (_has_changed(finding, then) or _was_exempt(finding, today) for finding in deciding)
        if deciding and all(changed):
            yield name


def _was_exempt(finding: Finding, today: checker.Results) -> bool:
    """Return whether rules before version 5 let this pass: after any client's fault, or early in a long wait."""
    kind = finding.data.get("kind")
    if kind == "free-key":
        waiter = finding.operations[-1]
        if (waiter.completed_s or 0) - waiter.invoked_s > FREE_NS / NANOSECONDS:
            return True
    if not today.coverage.get("clients"):
        return False
    return kind in _EXEMPT_BY_CLIENTS or "kept_by_held" in finding.data


def _has_changed(finding: Finding, then: ClaimResult) -> bool:
    """Return whether the rule of a finding has changed: for outages, waiters, ghosts, or what it had exempted."""
    if finding.claim in judge.CLAIMS and finding.data.get("kind") in _OUTAGES:
        return True
    if finding.claim == availability.CLAIM and finding.faults:
        return True
    if finding.data.get("kind") == acquire_timeouts.GAVE_UP_EARLY:
        return True
    if finding.claim == ghost_locks.CLAIM:
        return then.verdict is Verdict.INVALID
    if finding.claim == node_exits.CLAIM:
        return bool(then.excused)
    cited = {call.index for call in finding.operations}
    exempted = [set(one.events) for one in then.excused]
    doubted = [{call.index for call in one.operations} for one in then.findings if one.verdict is Verdict.UNKNOWN]
    return any(cited & calls for calls in (*exempted, *doubted))
