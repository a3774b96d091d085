"""Adds a history's outages to the results of `available` and `recovery`.

That happens after the known limits have been applied, so that a finding which they excuse hides no outage. One defect
gets one finding: an outage is left out if a violation of these claims, or of `ghosts`, already shows the same calls.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice

from checker.claims import availability, ghost_locks, hangs, progress, recovery, waits
from checker.claims.claim import Case
from checker.faults.disturbed_time import cited_calls
from checker.faults.fault_scope import FOREVER
from checker.faults.threats import UNKNOWN_QUORUM, doubted
from checker.history import OPEN
from checker.operations import refused
from checker.service import slow_service
from checker.service.duty import Duty
from checker.service.labels import Labels, task
from checker.service.outages import (
    HELD_IN_PLACE,
    KEEPS_FAILING,
    MINORITY_OUTAGE,
    OUTAGE,
    PERSISTS,
    UNRECOVERED,
    ExemptOutage,
    Outage,
    Scanner,
)
from checker.service.replies import Replies
from checker.service.unmet_waits import UnmetWaits
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Excused, Finding, Verdict

CLAIMS = (availability.CLAIM, recovery.CLAIM)
#: A service that is down has an outage on each of its keys.
OUTAGES_MAX = 20


def with_outages(results: Mapping[str, ClaimResult], case: Case) -> dict[str, ClaimResult]:
    """Return the results with the outages, and with those that a rule exempts."""
    judged = dict(results)
    if results.keys().isdisjoint(CLAIMS):
        return judged
    judge = _Judge(results, case)
    findings = judge.findings()
    for claim in results.keys() & CLAIMS:
        result = results[claim]
        own = [finding for finding in findings if finding.claim == claim]
        added = sum(finding.verdict is Verdict.INVALID for finding in own)
        listed = judge.marked(claim, _in_order(own, result.findings))
        numbers = dict(result.numbers)
        if "violations" in numbers:
            numbers["violations"] += added
        verdict = Verdict.worst([result.verdict, *(finding.verdict for finding in own)])
        result = replace(result, verdict=verdict, findings=tuple(listed), numbers=numbers)
        if claim == judge.labels.of_service:
            result = replace(result, exempt_outages=(*result.exempt_outages, *judge.exempt()))
        judged[claim] = slow_service.measured(result, case.history, case.exemptions)
    if progress.CLAIM in results:
        judged[progress.CLAIM] = judge.without_undecided(results[progress.CLAIM])
    return judged


def _in_order(outages: Sequence[Finding], others: Sequence[Finding]) -> list[Finding]:
    """Return the violations before the doubts, and an outage of the whole service before what follows from it."""
    first = [finding for finding in outages if finding.key is None]
    of_keys = [finding for finding in outages if finding.key is not None]
    # A hang or a doubt on a key whose calls keep failing is no problem of its own.
    failing = {finding.key for finding in of_keys if finding.data["kind"] == KEEPS_FAILING and not _is_doubt(finding)}
    minor = [one for one in others if one.key in failing and (_is_doubt(one) or one.data.get("kind") == hangs.HUNG)]
    others = [one for one in others if one not in minor]
    return sorted([*first, *others, *of_keys], key=_is_doubt)


class _Judge:
    def __init__(self, results: Mapping[str, ClaimResult], case: Case) -> None:
        self._results = results
        self._case = case
        duty = Duty(case.history, case.exemptions, case.options)
        self.labels = Labels(case, duty)
        self._waits = UnmetWaits(case, duty, self.labels)
        self._recorded = list(waits.recorded(case.history.events))
        replies = Replies(case.history, case.time, case.options.late_s_max)
        self._found = Scanner(case.history, case.time, replies, duty).scan()
        final = case.timeline.final or OPEN
        #: The findings of the waits under load, and of those without.
        self._loaded, self._idle = list[Finding](), list[Finding]()
        for event, wait in self._recorded:
            is_idle = wait.again or event.index > final
            (self._idle if is_idle else self._loaded).extend(self._waits.of_event(event, wait))

    def findings(self) -> list[Finding]:
        claims = (result for name, result in self._results.items() if name in (*CLAIMS, ghost_locks.CLAIM))
        known = [finding for result in claims for finding in result.findings]
        labelled = [(views[0], self.labels.of_calls(views)) for views in self._views()]
        of_keys = [finding for outage, finding in labelled if finding.key and not _is_shown(outage, finding, known)]
        of_service = [(outage, finding) for outage, finding in labelled if not finding.key]
        # A search's waits and its acquires are views of one outage, of which the calls show the most.
        is_search = self._case.options.across_keys
        searched = [finding for outage, finding in of_service if is_search and _is_of_load(outage)]
        waited = sorted([*searched, *self._loaded, *self._idle], key=_is_doubt)[:1]
        found = [*waited, *of_keys, *self._of_steps([*known, *of_keys])]
        for outage, finding in of_service:
            if not _is_shown(outage, finding, [*known, *found]):
                found.append(finding)
        is_violated = not all(map(_is_doubt, [*known, *found]))
        return [finding for finding in found if not (is_violated and finding.data["kind"] == UNRECOVERED)]

    def _of_steps(self, known: Sequence[Finding]) -> Iterable[Finding]:
        claim = self.labels.of_service
        # A majority that serves no client explains why a step was not served.
        stalled = self._results.get(progress.CLAIM)
        if claim == availability.CLAIM and stalled is not None and stalled.verdict is Verdict.INVALID:
            return ()
        return self._waits.of_steps({one.key for one in known if one.claim == claim and not _is_doubt(one)})

    def _views(self) -> Iterator[list[Outage]]:
        """Yield the series that show one outage: they have one label, and overlap the first."""
        labelled: defaultdict[tuple[str, str, str | None], list[list[Outage]]] = defaultdict(list)
        for outage in sorted(self._found.outages, key=lambda outage: outage.calls[0].index):
            if self._is_undecided(outage.owed.since, outage.last.last_time):
                continue
            kind = self.labels.kind(outage)
            groups = labelled[kind, outage.last.f, outage.last.key if kind == KEEPS_FAILING else None]
            if groups and outage.calls[0].invoke.time <= groups[-1][0].last.last_time:
                groups[-1].append(outage)
            else:
                groups.append([outage])
        return islice((views for groups in labelled.values() for views in groups), OUTAGES_MAX)

    def _is_undecided(self, start: int, end: int) -> bool:
        """Return whether a period (ns) overlaps a stall for which only a fixed quorum could be blamed."""
        stalls = ((event, wait) for event, wait in self._recorded if self._waits.needs_fixed_quorum(event, wait))
        return any(start <= event.time and event.time - wait.ms * 1_000_000 <= end for event, wait in stalls)

    def without_undecided(self, stalls: ClaimResult) -> ClaimResult:
        """Return the result of `progress`, in which such a stall is a doubt."""
        findings = []
        for finding in stalls.findings:
            calls = cited_calls(finding, self._case.history.operations)
            is_undecided = calls and self._is_undecided(calls[0].invoke.time, max(call.last_time for call in calls))
            findings.append(doubted(finding, UNKNOWN_QUORUM) if is_undecided else finding)
        verdict = Verdict.worst(finding.verdict for finding in findings)
        return replace(stalls, verdict=verdict, findings=tuple(sorted(findings, key=_is_doubt)))

    def marked(self, claim: str, findings: list[Finding]) -> list[Finding]:
        """Return the findings, marked as lasting if a wait ran out under load, and again without it."""
        unready = [finding for finding in findings if finding.data.get("kind") == recovery.NOT_READY]
        if claim != self.labels.of_service or not self._loaded or all(map(_is_doubt, (*self._idle, *unready))):
            return findings
        marks = {PERSISTS: True}
        if any(wait.again for _, wait in self._recorded):
            marks[HELD_IN_PLACE] = True
        return [replace(finding, data={**finding.data, **marks}) for finding in findings]

    def exempt(self) -> Iterator[Excused]:
        """Yield one record for each kind of call, rule and fault."""
        longest: dict[tuple[str, str, str], ExemptOutage] = {}
        for outage in sorted(self._found.exempt, key=lambda outage: len(outage.calls)):
            longest[outage.calls[0].f, outage.exempt.rule, outage.exempt.fault] = outage
        for calls, exempt in sorted(longest.values(), key=lambda outage: outage.calls[0].index):
            first_s = min(call.invoke.time for call in calls) / NANOSECONDS
            last_s = calls[-1].last_time / NANOSECONDS
            yield Excused(
                limit=OUTAGE,
                message=f"{len(calls):,} calls failed to {task(calls[0].f)} for {last_s - first_s:.1f} s",
                key=calls[0].key if len({call.key for call in calls}) == 1 else None,
                events=(calls[0].index, calls[-1].index),
                first_s=first_s,
                last_s=last_s,
                start_s=exempt.since / NANOSECONDS,
                end_s=None if exempt.until >= FOREVER else exempt.until / NANOSECONDS,
                rule=exempt.rule.value,
                fault=exempt.fault,
            )


def _is_of_load(outage: Outage) -> bool:
    return outage.last.f == "acquire" and len({call.key for call in outage.calls}) > 1


def _is_shown(outage: Outage, finding: Finding, others: Iterable[Finding]) -> bool:
    """Return whether another finding, which weighs at least as much, is about the same calls."""
    if finding.data["kind"] == MINORITY_OUTAGE:
        return False
    keys = {call.key for call in outage.calls}
    start_s, end_s = outage.calls[0].invoke.time / NANOSECONDS, outage.last.last_time / NANOSECONDS
    for other in others:
        if _is_doubt(other) and not _is_doubt(finding):
            continue
        # Any claim's rule for stuck keys explains refusals.
        if other.claim != finding.claim and not refused(outage.last):
            continue
        if other.key is None:
            is_related = finding.key is None and other.data.get("kind") in (OUTAGE, recovery.NOT_READY)
        else:
            is_related = other.key in keys and other.data.get("kind") != hangs.HUNG
        first_s = min((call.invoked_s for call in other.operations), default=0)
        last_s = max((call.completed_s or math.inf for call in other.operations), default=math.inf)
        # A key that is refused in the final phase has been stuck since its outage.
        if is_related and last_s >= start_s and (first_s <= end_s or refused(outage.last)):
            return True
    return False


def _is_doubt(finding: Finding) -> bool:
    return finding.verdict is not Verdict.INVALID
