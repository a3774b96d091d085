"""Finds the calls of `held` that a history shows to be renewals.

Some services extend a lease whenever its holder asks about it, and a holder may rely on that alone. No promise declares
it, so it takes a control in the same history, before any fault, because a new leader may restart every lease:

- One grant was only asked about, and a rival was still refused a whole lease after it should have expired.
- Another was asked about in the same way, and went to a rival in less than half that time. So the first did not just
  get a longer lease than it had asked for.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import NamedTuple

import msgspec

from checker.faults.affected_clients import affected_by
from checker.faults.exemptions import latest_expiry_ns
from checker.faults.fault_scope import FOREVER
from checker.faults.grant_evidence import completed
from checker.history import History
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST, OPEN, Operation, confirms_hold, refused
from checker.promises import Promises
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Finding


class _Checked(NamedTuple):
    """A grant, and the calls of `held` that confirmed it, each within a lease of the one before."""

    grant: Operation
    checks: list[Operation]
    #: How long (ns) after the grant a rival was last refused, and first granted the lock.
    kept_ns: int
    lost_ns: int


class RenewingChecks:
    """`history` has a successful renewal in place of each such call, if its grant went to a rival."""

    def __init__(self, history: History, timeline: Timeline, promises: Promises) -> None:
        self.history, self._keys = history, set[str]()
        if promises.lease != "ends" or promises.several or not any(map(confirms_hold, history.operations)):
            return
        checked = [one for calls in history.by_key.values() for one in _checked(calls, _first_fault(calls, timeline))]
        controls = (one for one in checked if one.kept_ns >= _outlasted_ns(one.grant, promises))
        self._control = control = max(controls, key=lambda one: one.kept_ns, default=None)
        lost = [one for one in checked if control is not None and 2 * one.lost_ns < control.kept_ns]
        renewals = {
            call.index: msgspec.structs.replace(call, f="renew", outcome="ok", error=None, lease_ns=one.grant.lease_ns)
            for one in lost
            for call in one.checks
        }
        if renewals:
            self._keys = {one.grant.key for one in lost}
            by_key = {key: [renewals.get(one.index, one) for one in calls] for key, calls in history.by_key.items()}
            operations = [renewals.get(one.index, one) for one in history.operations]
            self.history = replace(history, operations=operations, by_key=by_key)

    def explained(self, result: ClaimResult) -> ClaimResult:
        """Return the result for `history`, with the control named in the findings that rest on it."""
        return replace(result, findings=tuple(self._explained(one) for one in result.findings))

    def _explained(self, finding: Finding) -> Finding:
        if finding.key not in self._keys or self._control is None:
            return finding
        headline, newline, rest = finding.message.partition("\n")
        control, kept_s = self._control.grant, self._control.kept_ns / NANOSECONDS
        message = f"{headline}; `held` extends the lease: it alone kept {control.key} for {kept_s:.1f} s{newline}{rest}"
        return replace(finding, message=message, data={**finding.data, "kept_by_held": control.index})


def _first_fault(calls: Sequence[Operation], timeline: Timeline) -> int:
    """Return the history position of the first fault of a server, or of a client that makes one of these calls."""
    callers = {timeline.client(call.process) for call in calls}
    for fault in timeline.faults:
        clients = affected_by(fault)
        if clients is None or clients & callers:
            return fault.start
    return OPEN


def _outlasted_ns(grant: Operation, promises: Promises) -> int:
    return latest_expiry_ns(promises, grant.lease_ns) + (grant.lease_ns or 0)


def _checked(operations: Sequence[Operation], until: int) -> Iterator[_Checked]:
    """Yield the grants of a key that were confirmed but never renewed, as of the history position `until`."""
    operations = [one for one in operations if one.index < until]
    used, acquires = calls_by_grant(operations, ("renew", LOST)), [one for one in operations if one.f == "acquire"]
    # An acquire of unknown outcome may be what the later ones were refused for.
    unknown = min((one.invoke.time for one in acquires if one.outcome == "info" and not refused(one)), default=FOREVER)
    grants = sorted((one for one in acquires if one.outcome == "ok" and one.end < until), key=completed)
    refusals = sorted((one for one in acquires if refused(one)), key=completed)
    for grant, rival in zip_longest(grants, grants[1:]):
        if grant.lease_ns is None or any(one.f == "renew" for one in used[grant.index]):
            continue
        checks, ends = [], completed(grant) + grant.lease_ns
        for one in used[grant.index]:
            if confirms_hold(one) and one.invoke.time < ends:
                checks.append(one)
                ends = completed(one) + grant.lease_ns
        lost = FOREVER if rival is None else completed(rival)
        place = bisect_left(
            refusals, min(ends, unknown, FOREVER if rival is None else rival.invoke.time), key=completed
        )
        if checks:
            kept = refusals[place - 1].invoke.time if place else 0
            yield _Checked(grant, checks, kept - completed(grant), lost - grant.invoke.time)
