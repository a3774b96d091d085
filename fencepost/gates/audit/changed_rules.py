"""Lets an audit of an earlier release verify, although today's rules judge its histories otherwise.

Only the verdicts that a known change of the rules explains are taken as stated, and each gets a note. Any other
difference still means that the audit has been altered.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import checker
from checker import ClaimResult, Finding, Verdict
from checker.claims import availability, ghost_locks, node_exits
from checker.service import judge, outages
from fencepost.basics import vocabulary

_OUTAGES = (outages.OUTAGE, outages.KEEPS_FAILING, outages.MINORITY_OUTAGE, outages.UNRECOVERED)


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
        if deciding and all(_has_changed(finding, then) for finding in deciding):
            yield name


def _has_changed(finding: Finding, then: ClaimResult) -> bool:
    """Return whether the rule of a finding has changed: for outages, waiters, ghosts, or what it had exempted."""
    if finding.claim in judge.CLAIMS and finding.data.get("kind") in _OUTAGES:
        return True
    if finding.claim == availability.CLAIM and finding.faults:
        return True
    if finding.claim == ghost_locks.CLAIM:
        return then.verdict is Verdict.INVALID
    if finding.claim == node_exits.CLAIM:
        return bool(then.excused)
    cited = {call.index for call in finding.operations}
    exempted = [set(one.events) for one in then.excused]
    doubted = [{call.index for call in one.operations} for one in then.findings if one.verdict is Verdict.UNKNOWN]
    return any(cited & calls for calls in (*exempted, *doubted))
