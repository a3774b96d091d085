"""Replays the committed log against a lock model: each entry's result must follow from the entries before it.

A key is held, free or unknown. After a hole in the log every key is unknown until an entry reveals its state. A grant
needs a free key, a release a held key, and an expiry a key held by its own token. Refusals must be justified too.

Timing. An entry had been applied by the earliest time that any node recorded for it. A lease begins when its grant is
applied: not before its client asked, nor before the key became free. The key cannot be free until the previous holder
began its release or its lease ran out. These bounds give the lease's earliest `start`. An expiry applied before `start
+ lease * (1 - e)` is early, where e is the declared clock error. An expiry is late if it was applied more than
`late_s_max` after the lease, but not during a server fault, because ending a lease needs a leader and a majority.
Timing is not judged if a fault broke the clock assumption, unless clocks can only have run slow: then no lease can have
ended early before they were corrected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from checker.committed_log import EXPIRED, EXPIRED_NOTHING, NOT_FOUND, REJECTED, RELEASED, Applied, CommittedLog
from checker.events import Event
from checker.faults.affected_clients import affected_by
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault

MS = 1_000_000


@dataclass(frozen=True, slots=True)
class RuleViolation:
    """A rule of the lock model that the log `entry` violates, and the earlier entry that it conflicts with, if any."""

    kind: str
    entry: Applied
    description: str
    before: Applied | None = None


@dataclass(slots=True)
class _Key:
    """A key's holder (None: free), the entry that set this state, and the earliest time (ns) of that change."""

    holder: Applied | None
    since: Applied | None = None
    not_before_ns: int = 0


class Replay:
    """Replays a committed log against the lock model. `events` are the events of the run's history."""

    def __init__(
        self,
        log: CommittedLog,
        events: Sequence[Event],
        timeline: Timeline,
        clock_error: float,
        late_s_max: float | None,
    ) -> None:
        self._log = log
        self._timeline = timeline
        self._clock_error = clock_error
        self._late_s_max = late_s_max
        self._asked_ns = {one.index: events[invoke].time for invoke, own in log.of.items() for one in own}
        self._keys: dict[str, _Key] = {}
        self._whole = True

    def broken(self) -> Iterator[RuleViolation]:
        before = 0
        for index, entry in self._log.entries.items():
            if index != before + 1:
                self._keys.clear()
                self._whole = False
            before = index
            if entry.key is not None and (rule := self._rules().get(_result_of(entry))) is not None:
                yield from rule(entry, self._known(entry.key))

    def _rules(self) -> dict[str, Callable[[Applied, _Key | None], Iterator[RuleViolation]]]:
        return {
            GRANTED: self._granted,
            REJECTED: self._rejected,
            RELEASED: self._released,
            NOT_FOUND: self._not_found,
            EXPIRED: self._expired,
            EXPIRED_NOTHING: self._expired_nothing,
        }

    def _known(self, key: str) -> _Key | None:
        """Return the key's state; None if the log does not show it."""
        return self._keys.get(key) or (_Key(None) if self._whole else None)

    def _granted(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        if key is not None and key.holder is not None:
            message = f"token {entry.token} was granted while token {key.holder.token} held the key"
            yield RuleViolation("granted-while-held", entry, message, key.holder)
        free_ns = 0 if key is None else key.not_before_ns
        self._set(entry, entry, max(free_ns, self._asked_ns.get(entry.index, 0)))

    def _rejected(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        if key is not None and key.holder is None:
            yield RuleViolation("refused-while-free", entry, "a grant was refused while the key was free", key.since)

    def _released(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        if key is not None and key.holder is None:
            yield RuleViolation("released-while-free", entry, "a release succeeded while the key was free", key.since)
        granted_ns = 0 if key is None else key.not_before_ns
        self._set(entry, None, max(granted_ns, self._asked_ns.get(entry.index, 0)))

    def _not_found(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        if key is not None and key.holder is not None:
            message = f"a release found no lock, while token {key.holder.token} held the key"
            yield RuleViolation("not-found-while-held", entry, message, key.holder)

    def _expired(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        free_ns = 0 if key is None else key.not_before_ns
        if key is not None:
            holder = key.holder
            if holder is None:
                yield RuleViolation("expired-while-free", entry, "a lock expired while the key was free", key.since)
            elif entry.expires is not None and entry.expires != holder.token:
                message = f"the lease of token {entry.expires} expired, but token {holder.token} lost the key instead"
                yield RuleViolation("expired-another", entry, message, holder)
            elif holder.lease_ms is not None:
                known, granted = self._log.known_by.get(entry.index), self._log.known_by.get(holder.index)
                faults = () if known is None or granted is None else self._timeline.during(granted, known)
                if (
                    known is not None
                    and granted is not None
                    and not any(_can_shorten_leases(fault, known / NANOSECONDS) for fault in faults)
                ):
                    free_ns += int(holder.lease_ms * MS * (1 - self._clock_error))
                    calm = all(affected_by(fault) is not None for fault in faults)
                    yield from self._time(entry, holder, free_ns, granted, known, calm=calm)
        self._set(entry, None, free_ns)

    def _time(
        self, entry: Applied, grant: Applied, over_ns: int, granted: int, known: int, *, calm: bool
    ) -> Iterator[RuleViolation]:
        assert grant.lease_ms is not None
        if known < over_ns:
            early_s = (over_ns - known) / NANOSECONDS
            message = (
                f"token {grant.token} expired {early_s:.3f} s earlier than its lease of {grant.lease_ms:,} ms allows"
            )
            yield RuleViolation("expired-early", entry, message, grant)
        late_s = (known - granted - grant.lease_ms * MS * (1 + self._clock_error)) / NANOSECONDS
        if self._late_s_max is not None and late_s > self._late_s_max and calm:
            message = f"token {grant.token} expired {late_s:.3f} s past its lease; the limit is {self._late_s_max:g} s"
            yield RuleViolation("expired-late", entry, message, grant)

    def _expired_nothing(self, entry: Applied, key: _Key | None) -> Iterator[RuleViolation]:
        holder = None if key is None else key.holder
        if holder is not None and entry.expires == holder.token:
            message = f"the lease of token {holder.token} expired, but it kept holding the key"
            yield RuleViolation("not-expired", entry, message, holder)

    def _set(self, entry: Applied, holder: Applied | None, not_before_ns: int) -> None:
        assert entry.key is not None
        self._keys[entry.key] = _Key(holder, entry, not_before_ns)


def _can_shorten_leases(fault: Fault, by_s: float) -> bool:
    return bool(fault.breaks) and not (fault.slows and (fault.healing_s is None or by_s < fault.healing_s))


GRANTED = "Granted"


def _result_of(entry: Applied) -> str:
    return GRANTED if entry.token is not None else entry.result
