"""Decides whether the service serves again: every node and every client, in every call that the lock offers.

1. A wait that ran out (`checker.claims.waits`) is a violation. While a node is out, service is owed only if the lock
   promises to survive that. A step that was refused has waited only since its key was certainly free.
2. Under a load of fresh keys, which are certainly free, the calls show an outage even if nothing waited for its end.
   Under any load, so do exceptions on such keys, or on grants that are in force, and renewals or releases that
   time out. Each fault may break a connection again, so the recovery bound starts again after it. Another client's
   fault may block the server, as a paused transaction does, but only until the caller is granted one of its keys.
3. An exit is a matter for the claim `crashes`, and excuses only its own node. If the others are a majority, they get
   the time of a failover.
4. CPU starvation makes an outage a doubt. A server that keeps serving is no reason for another's silence, and without
   load none is, since a node in a busy loop starves itself.
5. An outage *persists* if a wait ran out under load, and again without it.
6. A story may cut off its own client, so a step that `needs` service has waited only under faults that the lock
   promises to survive. If it gave up before the bound, its round may hide an outage: other rounds give no pass.

The findings belong to `recovery` or, if that is not checked, to `available`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import groupby, pairwise
from typing import Any, NamedTuple

from checker import story
from checker.bounds import FAILURES_MIN, LONG_NS, SETTLE_NS
from checker.claims import node_exits, recovery, waits
from checker.claims.possible_holds import spans_of_key
from checker.claims.unexpected_exceptions import proper_calls
from checker.claims.waits import NO_FAILOVER, Wait
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import STARVATION, doubted
from checker.faults.fault_scope import FOREVER, Impact, nanoseconds
from checker.history import OPEN, Event, History, Operation
from checker.intervals import between
from checker.operations import LOST, refused
from checker.options import Options
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

#: The kind of these findings, as `data["kind"]`, and the field of `data` that is set by rule 5.
OUTAGE, PERSISTS = "outage", "persists"
#: Set too if the second wait was under the same faults.
HELD_IN_PLACE = "in_place"
_FAILED = {"renew": "renew a lock", "release": "release a lock", LOST: "check whether a lock is held"}
_TIMEOUTS = (Reason.TIMEOUT, Reason.NO_ANSWER, Reason.UNENDING)


class _Outage(NamedTuple):
    """Unsuccessful calls in a row, and the time (ns) from which no fault affected them."""

    calls: Sequence[Operation]
    start: int

    @property
    def last(self) -> Operation:
        return max(self.calls, key=lambda call: call.last_time)

    @property
    def asked_ns(self) -> int:
        """How long it lasted, without long pauses between the calls."""
        idle_ns = 0
        asked_until = self.start
        for earlier, later in pairwise(self.calls):
            asked_until = max(asked_until, earlier.last_time)
            idle_ns += max(0, later.invoke.time - asked_until - LONG_NS)
        return self.last.last_time - self.start - idle_ns


class Outages:
    """The outages of one history, as findings of `claim`."""

    def __init__(
        self, claim: str, history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options
    ) -> None:
        self._claim = claim
        self._history = history
        self._narrator = narrator
        self._time = time
        self._options = options
        self._timeline = time.exemptions.timeline
        self._impacts = time.exemptions.impacts
        self._bound_ns = nanoseconds(options.recovery_s_max)
        self._survives = not {"failover", "minority"}.isdisjoint(time.exemptions.promises.survives)
        exits = ((event.value or {}, event.time) for event in reversed(node_exits.exits(history.events)))
        #: When (ns) each node was found to have exited for good.
        self._exited: dict[str, int] = {value["node"]: at for value, at in exits if not value.get("restarted")}

    def accounted_for(self) -> set[str]:
        """Return the nodes that need no probe: they owe no service, or have granted a lock since the last fault."""
        healed = max((FOREVER if fault.end is None else fault.end for fault in self._timeline.faults), default=-1)
        serving = {call.node for call in self._grants if call.node and call.index > healed}
        return serving | self._exited.keys()

    def add_to(self, result: ClaimResult) -> ClaimResult:
        """Return the claim's result with the outages. Its earlier findings explain the failed steps on their keys."""
        final = self._timeline.final or OPEN
        recorded = list(waits.recorded(self._history.events))
        loaded, idle = list[Finding](), list[Finding]()
        for event, wait in recorded:
            (idle if wait.again or event.index > final else loaded).extend(self._of_wait(event, wait))
        # They are views of one outage, of which the calls show the most.
        findings = sorted([*self._of_fresh_keys(), *loaded, *idle], key=_is_doubt)[:1]
        findings += result.findings
        unready = [finding for finding in result.findings if finding.data.get("kind") == recovery.NOT_READY]
        if loaded and not all(map(_is_doubt, (*idle, *unready))):
            marks = (
                {PERSISTS: True, HELD_IN_PLACE: True} if any(wait.again for _, wait in recorded) else {PERSISTS: True}
            )
            findings = [replace(finding, data={**finding.data, **marks}) for finding in findings]
        explained = {finding.key for finding in result.findings if not _is_doubt(finding)}
        for attempts in waits.failed_steps(self._history, self._options.must_serve):
            if attempts[0].key not in explained:
                findings += self._of_step(attempts[0].value["step"], attempts, self._free_since(attempts))
        for step, attempts in waits.unmet_needs(self._history, self._impacts.client):
            if attempts[0].key not in explained and step not in self._options.must_serve:
                findings += self._of_need(step, attempts)
        if not findings:
            findings = sorted(self._of_errors(), key=_is_doubt)[:1]
        verdict = Verdict.worst([result.verdict, *(finding.verdict for finding in findings)])
        return replace(result, verdict=verdict, findings=tuple(sorted(findings, key=_is_doubt)))

    @cached_property
    def _grants(self) -> list[Operation]:
        return [call for call in self._history.operations if (call.f, call.outcome) == ("acquire", "ok")]

    def _serving(self, start: int, end: int) -> set[str | None]:
        asked = between(self._grants, start, end, lambda call: call.invoke.time)
        return {call.node for call in asked if call.last_time < end}

    # What is owed

    def _owes_service(self, node: str | None, time: int) -> bool:
        """Return whether the exits leave a node bound to serve at this time (ns)."""
        gone = [name for name, exited in self._exited.items() if exited <= time]
        if node in self._exited or (gone and (not self._survives or self._impacts.no_majority_without(gone))):
            return False
        return self._time.exemptions.promises.quorum != "shrinks" or not any(map(self._left_a_smaller_group, gone))

    def _left_a_smaller_group(self, node: str) -> bool:
        """Return whether another node may have been out when this one exited."""
        exited = self._exited[node]
        outages = [impact for impact in self._impacts.all if impact.outage and impact.start < exited]
        return any(impact.nodes - {node} - self._serving(impact.heals, exited) for impact in outages)

    def _judged(self, finding: Finding, silences: Collection[tuple[str | None, int, int]]) -> Finding:
        """Return the finding as a doubt if each silence, of a node from one time to another, may be innocent."""
        if all(self._starved(*silence) for silence in silences):
            return doubted(finding, STARVATION)
        failover_ns = nanoseconds(self._options.progress_s_max)
        ended = max(end for *_, end in silences)
        for exited in self._exited.values():
            if exited <= ended < exited + failover_ns and not self._serving(exited, ended):
                return replace(finding, verdict=Verdict.UNKNOWN)
        return finding

    def _starved(self, node: str | None, start: int, end: int) -> bool:
        serving = self._serving(start, end)
        is_idle = any(phase.name == "final" and phase.time_ns <= start for phase in self._timeline.phases)
        if is_idle or node in serving:
            return self._time.starvation_explains(start, end, servers=())
        return self._time.starvation_explains(start, end, servers=[node] if node and serving else None)

    def _finding(self, headline: str, calls: Sequence[Operation], key: str | None = None, **data: Any) -> Finding:
        roles = [(call, "the first failure") for call in calls[:-1][:1]]
        roles += [(call, f"the last of {len(calls):,} failures" if roles else "failed") for call in calls[-1:]]
        if calls:
            headline += f". The last error: {calls[-1].error}"
        data = {"kind": OUTAGE, **data}
        return self._narrator.finding(self._claim, Verdict.INVALID, headline, roles, key=key, data=data)

    # Waits

    def _of_wait(self, event: Event, wait: Wait) -> Iterator[Finding]:
        in_fault = event.f == NO_FAILOVER
        asked: Sequence[str | None] = [None] if in_fault else wait.nodes or [None]
        silent = [node for node in asked if self._owes_service(node, event.time)]
        if not silent or ((in_fault or wait.without) and not self._survives):
            return
        since = event.time - wait.ms * 1_000_000
        nodes = ", ".join(wait.nodes if in_fault else map(str, silent))
        within = f"within {wait.ms / 1000:.0f} s"
        data: dict[str, Any] = {"index": event.index, "call": wait.call}
        failures = []
        if in_fault:
            headline = f"during the {wait.kind} of {nodes}, no client of another node was granted a lock {within}"
        elif wait.clients:
            failed = _task(wait.call)
            headline = f"after healing, clients of {nodes} failed to {failed} {within}"
            is_of_nodes = self._serving(since, event.time).isdisjoint(silent) and len(wait.clients) > len(silent)
            data |= {"nodes": silent} if is_of_nodes else {"clients": list(wait.clients)}
            during = between(self._history.operations, since, event.time, lambda call: call.invoke.time)
            own = (call for call in during if self._impacts.client(call) in wait.clients and call.node in silent)
            failures = [call for call in own if call.f == wait.call and call.outcome != "ok"]
        elif wait.call != "acquire":
            headline = f"clients of {nodes} were granted locks, but failed to {_task(wait.call)} {within}"
            data["nodes"] = silent
            during = between(self._history.operations, since, event.time, lambda call: call.invoke.time)
            failures = [call for call in during if call.f == wait.call and call.node in silent]
            failures = [call for call in failures if call.completion and not waits.has_worked(call.completion)]
            kept_failing = any(call.last_time > (since + event.time) // 2 for call in failures)
            if not kept_failing or self._serving(since, event.time).isdisjoint(silent):
                return
        else:
            headline = f"{nodes} granted no lock {within}, although healed"
        yield self._judged(self._finding(headline, failures, **data), [(node, since, event.time) for node in silent])

    def _of_need(self, step: str, attempts: Sequence[Operation]) -> Iterator[Finding]:
        last = attempts[-1]
        start = self._tolerable_since(last, self._free_since(attempts))
        waited_ns = last.last_time - start
        if waited_ns + SETTLE_NS >= self._bound_ns:
            yield from self._of_step(step, attempts, start)
        elif waited_ns > SETTLE_NS and self._story_happened and self._owes_service(last.node, last.last_time):
            headline = (
                f"in one round, {step} was not served for {waited_ns / NANOSECONDS:.1f} s and gave up; "
                f"`retry: {self._options.recovery_s_max:g}s` would tell a slow recovery from an outage"
            )
            yield replace(self._finding(headline, attempts, last.key), verdict=Verdict.UNKNOWN)

    @cached_property
    def _story_happened(self) -> bool:
        return story.not_happened(self._history.events) is None

    def _tolerable_since(self, call: Operation, start: int) -> int:
        """Return the time (ns), from `start` on, after which no fault explains that the call's client is not served."""
        # The author demands service under these cuts, so one direction counts like both.
        faults = [
            fault._replace(cuts=(*fault.cuts, *((sink, source) for source, sink in fault.cuts)))
            for fault in self._impacts.affecting(call, start, call.last_time)
        ]
        faults.sort(key=lambda fault: fault.delivered)
        while not self._time.exemptions.tolerated.must_serve(call, faults):
            start = faults.pop(0).delivered
        return max([start, *(fault.start for fault in faults)])

    def _free_since(self, attempts: Sequence[Operation]) -> int:
        """Return the time (ns) from which no holder explains the refusals among the attempts."""
        last = attempts[-1]
        start = attempts[0].invoke.time
        for refusal in list(filter(refused, attempts))[-1:]:
            holds = spans_of_key(self._history.by_key[last.key], self._time, self._options.late_s_max)
            start = max(
                [start, *(min(hold.end, refusal.last_time) for hold in holds if hold.start < refusal.last_time)]
            )
        return start

    def _of_step(self, step: str, attempts: Sequence[Operation], start: int) -> Iterator[Finding]:
        last = attempts[-1]
        end = last.last_time
        if end - start + SETTLE_NS < self._bound_ns or not self._owes_service(last.node, end):
            return
        # One caller may hang on a connection that the fault has cut, while another finds the new leader.
        if self._time.faults.ends_during_fault(last) and last.node in self._serving(start + SETTLE_NS, end):
            return
        seconds = (end - start) / NANOSECONDS
        lacked = "lock" if last.f == "acquire" else "answer"
        headline = (
            f"in the step {step.removeprefix('step ')}, a client of {last.node} got no {lacked} for {seconds:.1f} s"
        )
        finding = self._finding(headline, attempts, last.key, seconds=seconds)
        yield self._judged(finding, [(last.node, start, end)])

    # Fresh keys

    def _of_fresh_keys(self) -> Iterator[Finding]:
        """Yield a finding for the nodes that had an outage or, if there are none, for such clients."""
        calls = list(filter(self._is_telling, self._history.operations)) if self._options.across_keys else []
        client = self._impacts.client
        seats = Counter(node for node, _ in {(call.node, client(call)) for call in calls})
        # If only a few of a node's clients were calling, they may be what is broken.
        nodes = {
            node: outage
            for node, outage in self._outages_by(lambda call: call.node, calls).items()
            if 2 * len(set(map(client, outage.calls))) > seats[outage.calls[0].node]
        }
        if nodes:
            names = sorted(map(str, nodes))
            yield self._of_outages(", ".join(names), nodes.values(), nodes=names)
        elif clients := self._outages_by(client, calls):
            names = sorted(map(str, clients), key=int)
            who = f"client {names[0]} was" if len(names) == 1 else f"clients {', '.join(names)} were"
            yield self._of_outages(who, clients.values(), clients=list(map(int, names)))

    def _is_telling(self, call: Operation) -> bool:
        """Return whether the call is a grant, or an acquire that failed although its key was new."""
        if call.f != "acquire" or call.completion is None or call.reason is Reason.STAGED:
            return False
        return call.outcome == "ok" or self._history.by_key[call.key][0].index == call.index

    def _outages_by(
        self, owner: Callable[[Operation], Hashable], calls: Sequence[Operation]
    ) -> dict[Hashable, _Outage]:
        """Return the first outage of each node or client that exceeds the bound."""
        series: defaultdict[Hashable, list[Operation]] = defaultdict(list)
        for call in calls:
            series[owner(call)].append(call)
        found: dict[Hashable, _Outage] = {}
        for name, own in series.items():
            for granted, group in groupby(own, lambda call: call.outcome == "ok"):
                for outage in () if granted else self._between_faults(list(group)):
                    if self._is_overdue(outage):
                        found.setdefault(name, outage)
        return found

    def _is_overdue(self, outage: _Outage) -> bool:
        return outage.asked_ns >= self._bound_ns and self._owes_service(outage.last.node, outage.last.last_time)

    def _between_faults(self, failures: Sequence[Operation], grants: Sequence[Operation] = ()) -> Iterator[_Outage]:
        """Yield the failures of each period without a fault, or the failover after an exit."""
        start = failures[0].invoke.time
        end = max(call.last_time for call in failures)
        if end - start < self._bound_ns:
            return
        longer_ns = max(0, nanoseconds(self._options.progress_s_max) - self._bound_ns)
        faults = [(fault.start, self._felt_until(fault, grants)) for fault in self._impacts.all]
        faults += [(exited, exited + longer_ns) for exited in self._exited.values()]
        for disturbed, delivered in (*sorted(fault for fault in faults if fault[0] < end), (end, end)):
            begun = between(failures, start, disturbed, lambda call: call.invoke.time)
            calls = [call for call in begun if call.last_time <= disturbed]
            if len(calls) >= FAILURES_MIN:
                yield _Outage(calls, start)
            start = max(start, delivered)

    def _felt_until(self, fault: Impact, grants: Sequence[Operation]) -> int:
        """Return the time (ns) until which a fault explains the failures of the client that got these grants."""
        if fault.clients:
            for grant in between(grants, fault.start, fault.heals, lambda call: call.invoke.time):
                if grant.index > fault.injected_at and self._impacts.client(grant) not in fault.clients:
                    return min(grant.last_time, fault.delivered)
        return fault.delivered

    def _of_outages(self, who: str, outages: Collection[_Outage], **data: Any) -> Finding:
        first = min(outages, key=lambda outage: outage.start)
        seconds = (first.last.last_time - first.start) / NANOSECONDS
        follows_fault = any(fault.start <= first.start for fault in self._impacts.all)
        when = "after a fault had ended" if follows_fault else "without a fault"
        headline = f"{who} granted no lock for {seconds:.1f} s {when}; the limit is {self._options.recovery_s_max:g} s"
        finding = self._finding(headline, sorted(first.calls, key=lambda call: call.last_time), seconds=seconds, **data)
        return self._judged(finding, [(outage.last.node, outage.start, outage.last.last_time) for outage in outages])

    # Exceptions and timeouts

    def _of_errors(self) -> Iterator[Finding]:
        """Yield a finding for each client whose calls kept timing out, or raising after a fault or election."""
        troubles = [fault.start for fault in self._impacts.all] + [at for at, _ in self._time.exemptions.elections]
        for failures in self._failing_series():
            if failures[0].last_time < min(troubles, default=FOREVER) and not any(map(_is_unanswered, failures)):
                continue  # the claim `errors` reports the exceptions that no fault preceded
            client = self._impacts.client(failures[0])
            keys = {call.key: self._history.by_key[call.key] for call in failures}
            grants = [grant for grant in self._grants if grant.key in keys and self._impacts.client(grant) == client]
            by_key = (proper_calls(calls, self._time.exemptions, with_retries=True) for calls in keys.values())
            proper = {index for calls in by_key for index, _ in calls}
            # An exception is a fair answer once the lease has ended. Silence is not.
            owed = [call for call in failures if call.index in proper or _is_unanswered(call)]
            for outage in filter(self._is_overdue, self._between_faults(owed, grants) if owed else ()):
                last = outage.last
                seconds = (last.last_time - outage.start) / NANOSECONDS
                headline = (
                    f"client {client} failed to {_task(last.f)} for {seconds:.1f} s, although no fault affected it;"
                    f" the limit is {self._options.recovery_s_max:g} s"
                )
                finding = self._finding(headline, outage.calls, seconds=seconds, call=last.f, clients=[client])
                yield self._judged(finding, [(last.node, outage.start, last.last_time)])

    def _failing_series(self) -> Iterator[list[Operation]]:
        """Yield each client's calls of one kind that raised or timed out in a row, for as long as the bound."""
        series: defaultdict[Hashable, list[Operation]] = defaultdict(list)
        for call in self._history.operations:
            if call.f in _FAILED or self._is_telling(call):
                series[self._impacts.client(call), call.f].append(call)
        for own in series.values():
            for failed, group in groupby(own, _is_error):
                calls = list(group)
                if failed and calls[-1].last_time - calls[0].invoke.time >= self._bound_ns:
                    yield calls


def _is_unanswered(call: Operation) -> bool:
    """Return whether the call is a renewal or release that timed out. Unlike an acquire, it has nothing to wait for."""
    return call.f in ("renew", "release") and call.outcome == "info" and call.reason in _TIMEOUTS


def _is_error(call: Operation) -> bool:
    return call.outcome == "info" and (call.reason is Reason.RAISED or _is_unanswered(call))


def _task(call: str) -> str:
    return _FAILED.get(call, "acquire a free lock")


def _is_doubt(finding: Finding) -> bool:
    return finding.verdict is not Verdict.INVALID
