"""Carries a sample of a cluster's abandoned keys from period to period, until a period without faults demands them.

The workload never returns to a key after an unknown outcome. Nor could it tell whether that key is stuck: each restart
or election may begin all leases again, so none certainly ends while faults go on.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum

from checker import Promises
from checker.error_reasons import KILLED, Reason
from checker.faults.exemptions import lifetime_ns
from checker.history import Event, Operation
from checker.operations import refused
from checker.service.slow_service import AGE_MS
from checker.timeline import NANOSECONDS, Timeline
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods.periods import LEASE_S

#: How many keys of each kind a period adds, and how many a cluster keeps: about one for each client.
SAMPLE, CARRIED_MAX = 2, 24
#: An unknown outcome retires its process number, so these calls get numbers that no period reaches.
FIRST_GENERATION = 1_000_000


class Taken(IntEnum):
    """How likely it is that an abandoned key is still taken."""

    CERTAINLY = 0  # it was granted, and no release was sent
    LIKELY = 1  # its release failed, or a fault began during its acquire
    PERHAPS = 2


@dataclass(frozen=True, slots=True)
class Abandoned:
    acquire: Operation
    taken: Taken
    #: For how long its lease had run when its period ended.
    age_ms: int = 0
    #: The longest lease that a renewal has asked for.
    renewed_ms: int = 0

    @property
    def lease_ms(self) -> int:
        return max(int(self.acquire.value["lease_ms"]), self.renewed_ms)


@dataclass(slots=True)
class AbandonedKeys:
    promises: Promises
    _carried: list[Abandoned] = field(default_factory=list)

    def add(self, attempt: Attempt, draws: random.Random) -> None:
        """Take a sample of the keys that a period has abandoned."""
        found = left_by(attempt)
        for taken in Taken:
            alike = [one for one in found if one.taken is taken]
            self._carried += draws.sample(alike, min(SAMPLE, len(alike)))
        if len(self._carried) > CARRIED_MAX:
            self._carried = draws.sample(self._carried, CARRIED_MAX)

    def take(self, *, only_brief: bool) -> list[Abandoned]:
        """Remove and return the keys to demand: all, or those that expire sooner than a search's usual lease."""

        def is_due(key: Abandoned) -> bool:
            return not only_brief or lifetime_ns(self.promises, key.acquire.lease_ns) < LEASE_S * NANOSECONDS

        due = [key for key in self._carried if is_due(key)]
        self._carried = [key for key in self._carried if not is_due(key)]
        return due


def left_by(attempt: Attempt) -> list[Abandoned]:
    """Return the keys that a period may have left taken."""
    evidence = attempt.evidence
    history, timeline = evidence.history, evidence.timeline
    elected_ns = max((round(new.time_s * NANOSECONDS) for _, new in timeline.leader_changes()), default=0)
    left = []
    for calls in history.by_key.values():
        if (key := _abandoned(calls, timeline)) is not None:
            began_ns = max(elected_ns, *(call.last_time for call in calls if not refused(call)))
            age_ms = max(0, history.events[-1].time - began_ns) // 1_000_000
            renewed_ms = max((call.value.get("lease_ms") or 0 for call in calls if call.f == "renew"), default=0)
            left.append(replace(key, age_ms=age_ms, renewed_ms=renewed_ms))
    return left


def events_of(keys: Sequence[Abandoned], clients: int) -> list[Event]:
    """Return the calls with which a later history starts. Their processes have ended, and may have left a grant."""
    events = []
    for generation, key in enumerate(keys, FIRST_GENERATION):
        call = key.acquire
        process = generation * clients + call.process % clients
        terms = {"lease_ms": key.lease_ms, "wait_ms": 0, AGE_MS: key.age_ms}
        events.append(Event(0, 0, process, "invoke", "acquire", call.key, terms, None, call.node))
        events.append(Event(0, 0, process, "info", "acquire", call.key, None, KILLED, call.node))
    return events


def _may_have_taken(call: Operation) -> bool:
    return call.f == "acquire" and call.outcome != "fail" and not refused(call)


def _abandoned(calls: Sequence[Operation], timeline: Timeline) -> Abandoned | None:
    """Return the acquire that may have left this key taken; None if there is none."""
    acquires = [call for call in calls if _may_have_taken(call)]
    if not acquires:
        return None
    last = acquires[-1]
    if last.outcome != "ok":
        met_fault = any(fault.start > last.index for fault in timeline.active(last.index, last.end))
        return Abandoned(last, Taken.LIKELY if met_fault else Taken.PERHAPS)
    releases = [call for call in calls if call.f == "release" and call.index > last.index]
    if any(call.outcome == "ok" or call.reason is Reason.NOT_HELD for call in releases):
        return None
    return Abandoned(last, Taken.LIKELY if releases else Taken.CERTAINLY)
