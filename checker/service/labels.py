"""Turns outages into findings. Bug IDs contain a finding's claim and kind, so both follow the released spelling.

| the outage | kind | claim |
|---|---|---|
| lasted while a fault was active that the lock promises to survive | `minority-outage` | `available` |
| is of errors in the acquires or releases of one key | `keeps-failing` | `available` |
| is of anything else | `outage` | `recovery` |

If only one of the two claims is checked, it reports them all. `recovery` then calls each an `outage`, unless its one
key also failed in the final phase.

CPU starvation makes an outage a doubt. A server that keeps serving is no reason for another's silence, and
without load none is, since a node in a busy loop starves itself.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from checker.claims import availability, recovery
from checker.claims.claim import Case
from checker.claims.reacquire_after_heal import unserved_keys
from checker.error_reasons import Reason
from checker.faults.rules import Rule
from checker.faults.threats import STARVATION, doubted
from checker.history import Operation
from checker.operations import LOST, is_answered, refused
from checker.service.duty import Duty
from checker.service.outages import KEEPS_FAILING, MINORITY_OUTAGE, OUTAGE, UNRECOVERED, Outage, Scope
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Verdict

_TASKS = {
    "renew": "renew a lock",
    "release": "release a lock",
    "inspect": "read who holds a lock",
    LOST: "check whether a lock is held",
}
#: A node, and from when until when (ns) it served no call.
Silence = tuple[str | None, int, int]


def task(call: str) -> str:
    return _TASKS.get(call, "acquire a free lock")


class Labels:
    def __init__(self, case: Case, duty: Duty) -> None:
        self._case = case
        self._duty = duty
        self._client = case.exemptions.impacts.client
        #: The claims for the outages of the service, and for those of one key or under a fault.
        self.of_service = recovery.CLAIM if recovery.CLAIM in case.wanted else availability.CLAIM
        self._of_key = availability.CLAIM if availability.CLAIM in case.wanted else recovery.CLAIM

    def kind(self, outage: Outage) -> str:
        last = outage.last
        if not outage.is_overdue:
            return UNRECOVERED
        if outage.active and self._of_key == availability.CLAIM:
            return MINORITY_OUTAGE
        is_of_key = last.f in ("acquire", "release") and len({call.key for call in outage.calls}) == 1
        if not is_of_key or refused(last):
            return OUTAGE
        return KEEPS_FAILING if self._of_key == availability.CLAIM or last.key in self._unrecovered_keys else OUTAGE

    @cached_property
    def _unrecovered_keys(self) -> set[str]:
        return set(unserved_keys(self._case.history, self._case.timeline.final, only_granted=False))

    def of_calls(self, views: Sequence[Outage]) -> Finding:
        """Return the finding for series that show one outage. It cites the first."""
        outage = views[0]
        kind, last = self.kind(outage), outage.last
        seconds = (last.last_time - outage.owed.since) / NANOSECONDS
        who, whom = self._who(views)
        headline = f"{who} failed to {task(last.f)} for {seconds:.1f} s {self._when(outage)}"
        data: dict[str, Any] = {"kind": kind, "seconds": seconds, "call": last.f, **whom}
        if kind == UNRECOVERED:
            headline += f"; the history ends before the {outage.owed.bound_ns / NANOSECONDS:g} s allowed for recovery"
        else:
            setting = "recovery" if outage.owed.bound_ns == self._duty.recovery_ns else "progress"
            headline += f"; the limit is {outage.owed.bound_ns / NANOSECONDS:g} s (assumptions.{setting})"
        if kind == MINORITY_OUTAGE:
            data["faulty_nodes"] = sorted({node for fault in outage.owed.tolerated for node in fault.nodes})
        key = None if kind == OUTAGE else last.key
        headline = headline if key is None else f"key {key!r}: {headline}"
        claim = self.of_service if key is None else self._of_key
        finding = self.finding(headline, outage.calls, key, claim, **data)
        if kind == UNRECOVERED or self._may_be_adapter(outage):
            return replace(finding, verdict=Verdict.UNKNOWN)
        return self.unless_innocent(finding, [(view.last.node, view.owed.since, view.last.last_time) for view in views])

    def _who(self, views: Sequence[Outage]) -> tuple[str, dict[str, Any]]:
        """Return the nodes that served no client or, if there are none, the clients that were not served."""
        seats = {(call.node, self._client(call)) for call in self._case.history.operations}
        seated = Counter(node for node, _ in seats)
        # If only a few of a node's clients were calling, they may be what is broken.
        nodes = sorted(
            {
                view.last.node
                for view in views
                if view.scope is Scope.NODE and view.last.node is not None
                if 2 * len(set(map(self._client, view.calls))) > max(2, seated[view.last.node])
            }
        )
        if nodes and self._case.exemptions.impacts.servers > 1:
            return f"the clients of {', '.join(nodes)}", {"nodes": nodes}
        clients = sorted({self._client(call) for view in views for call in view.calls})
        return f"client{'s' * (len(clients) > 1)} {', '.join(map(str, clients))}", {"clients": clients}

    def _when(self, outage: Outage) -> str:
        if outage.active:
            nodes = sorted({node for fault in outage.active for node in fault.nodes})
            return f"although a majority was up, and the lock promises to survive the fault of {', '.join(nodes)}"
        if outage.owed.exempt is not None and outage.owed.exempt.rule is Rule.RECOVERY:
            return "after a fault had ended"
        faults = self._case.timeline.with_attempts().during(0, outage.last.last_time)
        return "although no fault explains that" if faults else "although no fault was active"

    def _may_be_adapter(self, outage: Outage) -> bool:
        """Return whether the call has never worked, so that the adapter or its set-up is probably what is wrong."""
        if not self._duty.grants:
            return True
        if outage.last.reason is not Reason.RAISED or self._case.timeline.faults:
            return False
        return not any(call.f == outage.last.f and is_answered(call) for call in self._case.history.operations)

    def finding(
        self, headline: str, calls: Sequence[Operation], key: str | None = None, claim: str | None = None, **data: Any
    ) -> Finding:
        roles = [(call, "the first failure") for call in calls[:-1][:1]]
        roles += [(call, f"the last of {len(calls):,} failures" if roles else "failed") for call in calls[-1:]]
        if calls:
            headline += f". The last error: {calls[-1].error}"
        data = {"kind": OUTAGE, **data}
        narrator = self._case.narrator
        return narrator.finding(claim or self.of_service, Verdict.INVALID, headline, roles, key=key, data=data)

    def unless_innocent(self, finding: Finding, silences: Collection[Silence]) -> Finding:
        """Return the finding, as a doubt if each silence may have had an innocent cause."""
        if all(self._is_starved(*silence) for silence in silences):
            return doubted(finding, STARVATION)
        ended = max(end for *_, end in silences)
        for exited in self._duty.exited.values():
            if exited <= ended < exited + self._duty.failover_ns and not self._duty.serving(exited, ended):
                return replace(finding, verdict=Verdict.UNKNOWN)
        return finding

    def _is_starved(self, node: str | None, start: int, end: int) -> bool:
        serving = self._duty.serving(start, end)
        is_idle = any(phase.name == "final" and phase.time_ns <= start for phase in self._case.timeline.phases)
        if is_idle or node in serving:
            return self._case.time.starvation_explains(start, end, servers=())
        return self._case.time.starvation_explains(start, end, servers=[node] if node and serving else None)
