"""Decides which guarantees a fault put to the test, so that an audit passes no others for it.

A fault *meets* the calls that were open and the locks that were held while it lasted. A client's fault meets only that
client's. The damage may show later, so the evidence is any call on such a key that ended after the fault began:

- One holder: an acquire competed with a lock that the fault met, or met the fault while a lock was held.
- Tokens: the key was granted, and has another grant to compare that with.
- Answers: a call got one.
- Service: a client asked for a lock, on any key.

A round of a story that did not happen tests nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from checker import story
from checker.faults import affected_clients
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import refused
from checker.timeline import Timeline
from checker.verdict import Fault


class Tested(Enum):
    EXCLUSION = auto()
    TOKENS = auto()
    ANSWERS = auto()
    SERVICE = auto()
    #: The fault met a call or a lock at all.
    ANYTHING = auto()


class _Use(NamedTuple):
    """The period (ns) of a call or, for a grant, until its release or expiry."""

    start: int
    end: int
    call: Operation


class Exposure:
    """The calls and locks of one history. Unless `leases_end`, a lock is held until it is released."""

    def __init__(self, history: History, timeline: Timeline, *, leases_end: bool) -> None:
        self._clients = timeline.clients or affected_clients.count(history.operations)
        by_key = {key: list(_uses(calls, leases_end)) for key, calls in history.by_key.items()}
        self._by_key = {key: _by_period(uses) for key, uses in by_key.items()}
        self._all = _by_period([use for uses in by_key.values() for use in uses])
        self._grants = {key: list(filter(_is_grant, calls)) for key, calls in history.by_key.items()}
        self._answered_ns = {call.key: call.last_time for call in history.operations if _is_answered(call)}
        self._asked_ns = max((call.last_time for call in history.operations if call.f == "acquire"), default=-1)
        missed = (round for round in story.rounds(history.events) if round.happened is False)
        self._off_course = {event.index for round in missed for event in round.events}

    def tested_by(self, fault: Fault) -> set[Tested]:
        start = nanoseconds(fault.start_s)
        met = self._all.overlapping(start, FOREVER if fault.end_s is None else nanoseconds(fault.end_s))
        # In simulated time, a call that waits for the healing begins at its very moment.
        met = [use for use in met if fault.end is None or use.call.index < fault.end]
        if (clients := affected_clients.affected_by(fault)) is not None:
            met = [use for use in met if use.call.process % self._clients in clients]
        if not met or fault.start in self._off_course:
            return set()
        keys = {use.call.key for use in met}
        shown = {
            Tested.EXCLUSION: any(self._is_contested(use, start) for use in met),
            Tested.TOKENS: any(self._is_granted_again(key, start) for key in keys),
            Tested.ANSWERS: any(self._answered_ns.get(key, -1) >= start for key in keys),
            Tested.SERVICE: self._asked_ns >= start,
            Tested.ANYTHING: True,
        }
        return {tested for tested, is_shown in shown.items() if is_shown}

    def _is_granted_again(self, key: str, since: int) -> bool:
        grants = self._grants[key]
        return len(grants) > 1 and any(grant.last_time >= since for grant in reversed(grants))

    def _is_contested(self, use: _Use, since: int) -> bool:
        if use.call.f != "acquire":
            return False
        others = (other.call for other in self._by_key[use.call.key].overlapping(max(since, use.start), use.end))
        rivals = (call for call in others if call.f == "acquire" and call is not use.call)
        return any(_is_grant(use.call) or _is_grant(rival) for rival in rivals)


def _by_period(uses: Sequence[_Use]) -> IntervalIndex[_Use]:
    return IntervalIndex(uses, lambda use: (use.start, use.end))


def _is_grant(call: Operation) -> bool:
    return (call.f, call.outcome) == ("acquire", "ok")


def _is_answered(call: Operation) -> bool:
    return call.outcome == "ok" or refused(call) or call.error in ("held", "not-held")


def _uses(calls: Sequence[Operation], leases_end: bool) -> Iterator[_Use]:
    of_grant = calls_by_grant(calls)
    for call in calls:
        end = _held_until(call, of_grant[call.index], leases_end) if _is_grant(call) else call.last_time
        yield _Use(call.invoke.time, end, call)


def _held_until(grant: Operation, own: Sequence[Operation], leases_end: bool) -> int:
    released = min((call.last_time for call in own if call.f == "release"), default=FOREVER)
    if not leases_end or grant.lease_ns is None:
        return released
    renewals = (call for call in own if (call.f, call.outcome) == ("renew", "ok"))
    return min(released, max(call.last_time + (call.lease_ns or grant.lease_ns) for call in (grant, *renewals)))
