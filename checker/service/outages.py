"""Finds outages: calls of one kind that keep failing while they are owed service.

A *series* has the calls of one kind between two that were served: of all clients, of one node, of one client, on one
key, or of one client on one key. It is an outage if `FAILURES_MIN` of its calls failed while they were owed service,
for as long as the bound. The workload and the requested claims make no difference.

In a long pause between two calls, the service may have worked, so that time does not count. It does count for a client
that retries one key, since that is one task which has been failing since its first attempt.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cache
from itertools import takewhile
from typing import NamedTuple

from checker.bounds import FAILURES_MIN, LONG_NS, SETTLE_NS
from checker.faults.disturbed_time import DisturbedTime, covered_ns
from checker.faults.fault_scope import Impact
from checker.faults.rules import Rule
from checker.history import History, Operation
from checker.operations import refused
from checker.service.duty import Duty, Exempt, Owed
from checker.service.replies import CALLS, Replies, Reply

#: The values of `data["kind"]`, which `checker.service.labels` assigns. Bug IDs contain them.
OUTAGE, KEEPS_FAILING, MINORITY_OUTAGE, UNRECOVERED = "outage", "keeps-failing", "minority-outage", "unrecovered"
#: The fields of `data` that are set if a wait ran out under load and again without it, and then under the same faults.
PERSISTS, HELD_IN_PLACE = "persists", "in_place"


class Scope(Enum):
    """Whose calls a series has."""

    ALL = auto()
    NODE = auto()
    CLIENT = auto()
    KEY = auto()
    CLIENT_ON_KEY = auto()


class Outage(NamedTuple):
    """The calls of a series that failed while they were owed service. Unless it is overdue, the history ended first."""

    scope: Scope
    calls: Sequence[Operation]
    owed: Owed
    is_overdue: bool = True

    @property
    def last(self) -> Operation:
        return self.calls[-1]

    @property
    def active(self) -> list[Impact]:
        """The faults that were active at its last call, which the lock promises to serve through."""
        return [fault for fault in self.owed.tolerated if fault.end + SETTLE_NS >= self.last.invoke.time]


class ExemptOutage(NamedTuple):
    """A series that would be an outage without its exemption."""

    calls: Sequence[Operation]
    exempt: Exempt


@dataclass(frozen=True, slots=True)
class Found:
    outages: list[Outage]
    exempt: list[ExemptOutage]


class Scanner:
    def __init__(self, history: History, time: DisturbedTime, replies: Replies, duty: Duty) -> None:
        self._history = history
        self._time = time
        self._duty = duty
        self._client = time.exemptions.impacts.client
        self._reply = cache(lambda place: replies.of(history.operations[place]))

    def scan(self) -> Found:
        found = Found([], [])
        for scope, calls, is_last in self._series():
            judged = self._judge(scope, calls)
            if isinstance(judged, ExemptOutage):
                found.exempt.append(judged)
            if not isinstance(judged, Outage):
                judged = self._unfinished(scope, calls) if is_last else None
            if judged is not None:
                found.outages.append(judged)
        return found

    def _series(self) -> Iterator[tuple[Scope, dict[int, Reply], bool]]:
        """Yield the replies of each series that may matter, by their calls' places, and whether no call follows it."""
        operations = self._history.operations
        failing = {call.f for call in operations if call.outcome != "ok"}.intersection(CALLS)
        owners: dict[Scope, Callable[[Operation], Hashable]] = {
            Scope.ALL: lambda _: None,
            Scope.NODE: lambda call: call.node,
            Scope.CLIENT: self._client,
            Scope.KEY: lambda call: call.key,
            Scope.CLIENT_ON_KEY: lambda call: (self._client(call), call.key),
        }
        for name in sorted(failing):
            calls = [(place, call) for place, call in enumerate(operations) if call.f == name]
            for scope, owner in owners.items():
                unsuccessful: defaultdict[Hashable, list[int]] = defaultdict(list)
                for place, call in calls:
                    if call.outcome != "ok":
                        unsuccessful[owner(call)].append(place)
                    elif (places := unsuccessful.pop(owner(call), None)) and self._is_long(places):
                        yield from ((scope, replies, False) for replies in self._between_answers(places) if replies)
                for places in unsuccessful.values():
                    if self._is_long(places) or sum(not refused(operations[place]) for place in places) >= FAILURES_MIN:
                        *earlier, last = self._between_answers(places)
                        yield from ((scope, replies, False) for replies in earlier if replies)
                        yield scope, last, True

    def _is_long(self, places: Sequence[int]) -> bool:
        """Return whether the calls can be an outage. Most series are far too short, and need no closer look."""
        if len(places) < FAILURES_MIN:
            return False
        calls = [self._history.operations[place] for place in places]
        return max(call.last_time for call in calls) - calls[0].invoke.time >= self._duty.shortest_ns

    def _between_answers(self, places: Sequence[int]) -> list[dict[int, Reply]]:
        parts: list[dict[int, Reply]] = [{}]
        for place in places:
            if (reply := self._reply(place)) is Reply.SERVED:
                parts.append({})
            elif reply is not Reply.NO_EVIDENCE:
                parts[-1][place] = reply
        return parts

    def _judge(self, scope: Scope, replies: dict[int, Reply]) -> Outage | ExemptOutage | None:
        """Return the series' outage. If it has none, return what exempts it, if it is long enough to need that."""
        if not self._is_long(list(replies)):
            return None
        calls = [self._history.operations[place] for place in replies]
        asked = _Asked(calls, self._client)
        start = calls[0].invoke.time
        replied = sorted(zip(calls, replies.values(), strict=True), key=lambda pair: pair[0].last_time)
        failures = [(call, reply) for call, reply in replied if reply is not Reply.AMBIGUOUS]
        owed_calls: list[Operation] = []
        exempt = None
        for count, (call, reply) in enumerate(failures, 1):
            owed = self._duty.of(call, start, of_all=scope is Scope.ALL)
            if owed.since <= call.invoke.time:
                owed_calls.append(call)
            if count < FAILURES_MIN or asked.ns(start, call.last_time) < self._duty.shortest_ns:
                continue
            is_late = asked.ns(owed.since, call.last_time) >= owed.bound_ns
            overdue = [one for one in owed_calls if one.invoke.time >= owed.since] if is_late else []
            if len(overdue) < FAILURES_MIN:
                exempt = owed.exempt or exempt
            elif reply is Reply.OF_LOCK_OBJECT:
                exempt = self._of_lock_object(calls[0], call)
            else:
                return self._whole(Outage(scope, overdue, owed), [later for later, _ in failures[count:]])
        return None if exempt is None else ExemptOutage([call for call, _ in failures], exempt)

    def _whole(self, outage: Outage, later: Sequence[Operation]) -> Outage:
        """Return an outage that has just become overdue, with the failures that follow it until the next fault."""
        if outage.active:
            return outage
        since = outage.last.invoke.time
        undisturbed = takewhile(lambda call: not self._time.faults.during(call, since), later)
        calls = [*outage.calls, *undisturbed]
        # Bug IDs contain the faults between the cited calls, so an outage that needs none is cited without any.
        calm = max([outage.owed.since, *(fault.delivered for fault in outage.owed.tolerated)])
        after = [call for call in calls if call.invoke.time >= calm]
        needs_none = len(after) >= FAILURES_MIN and calls[-1].last_time - calm >= outage.owed.bound_ns
        return outage._replace(calls=after if needs_none else calls)

    def _of_lock_object(self, first: Operation, last: Operation) -> Exempt:
        faults = self._time.faults.during(last, first.invoke.time - LONG_NS)
        fault, since = (faults[0].name, faults[0].start) if faults else ("a leader change", first.invoke.time)
        return Exempt(last.last_time, Rule.LOST_OBJECT, fault, since)

    def _unfinished(self, scope: Scope, replies: dict[int, Reply]) -> Outage | None:
        """Return the errors with which a history ends, if no fault explains them, and they may yet be an outage."""
        calls = [self._history.operations[place] for place, reply in replies.items() if reply is Reply.FAILED]
        errors = [call for call in calls if not refused(call) and not self._time.faults.during(call)]
        if len(set(map(self._client, errors))) == len(errors):
            return None  # each client's stale connection fails once
        last = errors[-1]
        if self._was_retested(last):
            return None
        owed = self._duty.of(last, errors[0].invoke.time, of_all=scope is Scope.ALL)
        errors = [call for call in errors if call.invoke.time >= owed.since]
        return Outage(scope, errors, owed, is_overdue=False) if len(errors) >= FAILURES_MIN else None

    def _was_retested(self, failure: Operation) -> bool:
        """Return whether a final phase followed the failure. It tries every key again, and has rules of its own."""
        final = self._time.exemptions.timeline.final
        if final is None or failure.index > final:
            return False
        later = (call for call in self._history.operations if call.index > final and call.f == failure.f)
        return failure.f not in ("acquire", "release") or any(call.outcome == "ok" for call in later)


class _Asked:
    """Measures for how long the calls of a series asked for service."""

    def __init__(self, calls: Sequence[Operation], client: Callable[[Operation], int]) -> None:
        is_retried = len({call.key for call in calls}) == 1 and len(set(map(client, calls))) < len(calls)
        self._pauses: list[tuple[int, int]] = []
        asked_until = calls[0].last_time
        for call in () if is_retried else calls:
            if call.invoke.time > asked_until + LONG_NS:
                self._pauses.append((asked_until + LONG_NS, call.invoke.time))
            asked_until = max(asked_until, call.last_time)

    def ns(self, start: int, end: int) -> int:
        return end - start - covered_ns(self._pauses, start, end)
