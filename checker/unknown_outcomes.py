"""Resolves ("settles") operations of unknown outcome from the nodes' committed log.

The log shows which of them took effect, under which token and by when, and which never did. Only certain facts are
used, because a wrong guess would create a false violation.

1. The recorded history is not changed. Claims about the lock's state use a copy in which settled operations have an
   outcome; claims about what clients were told use the original.
2. Nothing is settled unless all nodes agree on every entry that they applied.
3. An operation *took effect* if a leader proposed an entry for this very operation, and that entry granted or released
   a lock. A release must have removed the operation's own token. The holder is found by replaying the log from its
   first entry, so this needs a log without holes.
4. It *had no effect* if its entry did nothing, or if it has no entry in a log that contains everything that clients
   observed. It may still take effect after the last entry, but nothing in the history depends on that.
5. *By when*: entries take effect in log order, so an operation took effect before the completion of any known operation
   with a later entry. A node also records a time by which it had applied the entry; if it shares the history's clock,
   the effect precedes every event recorded after that time.
6. A settled grant promises nothing to its client, which was never told. It shows who held the key, and has no lease.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import replace

import msgspec

from checker.committed_log import EXPIRED, RELEASED, Applied, CommittedLog, Evidence
from checker.events import Event
from checker.history import OPEN, History
from checker.operations import Operation

#: The error of an operation that is known to have had no effect. It says nothing about the lock's state.
NO_EFFECT = "no-effect"

#: The counts that settling adds to the `numbers` of the claim `linearizable`.
SETTLED_NUMBERS = ("settled_effect", "settled_no_effect", "unsettled")

#: A margin for rounding when a node's clock reading is converted to history time; a thousand times the error.
ROUNDING_NS = 1_000


class Settled(msgspec.Struct, frozen=True):
    """A history whose events are as recorded, but whose unknown outcomes were resolved from the nodes' log.

    The counts cover the acquires and releases of unknown outcome: those that took effect, had none, or remain unknown.
    """

    history: History
    took_effect: int
    no_effect: int
    open: int

    def numbers(self) -> dict[str, int | float]:
        return dict(zip(SETTLED_NUMBERS, (self.took_effect, self.no_effect, self.open), strict=True))


def settle(history: History, evidence: Evidence) -> Settled:
    log = evidence.log
    usable = log.agreed and bool(evidence.proposals)
    settler = _Settler(history, log) if usable else None
    changed: dict[int, Operation] = {}
    took_effect = no_effect = still_open = 0
    for operation in history.operations:
        if operation.outcome != "info" or operation.f not in ("acquire", "release"):
            continue
        settled = None if settler is None else settler.settle(operation)
        if settled is None:
            still_open += 1
            continue
        changed[operation.index] = settled
        took_effect += settled.outcome == "ok"
        no_effect += settled.outcome == "fail"
    return Settled(_with(history, changed), took_effect, no_effect, still_open)


def _with(history: History, changed: Mapping[int, Operation]) -> History:
    if not changed:
        return history

    def of(operations: Sequence[Operation]) -> list[Operation]:
        return [changed.get(operation.index, operation) for operation in operations]

    by_key = {key: of(operations) for key, operations in history.by_key.items()}
    return replace(history, operations=of(history.operations), by_key=by_key)


class _Settler:
    def __init__(self, history: History, log: CommittedLog) -> None:
        self._log = log
        self._events = history.events
        self._times = [event.time for event in history.events]
        self._holders = _holders(log) if log.whole else {}
        self._ends = _ends(history, log)
        self._indices = sorted(self._ends)
        # For each entry, the earliest completion of a known operation with this or a later entry.
        self._first_end = [self._ends[index] for index in self._indices]
        for place in reversed(range(len(self._first_end) - 1)):
            self._first_end[place] = min(self._first_end[place], self._first_end[place + 1])

    def settle(self, operation: Operation) -> Operation | None:
        """Return the operation with its outcome; None if the log does not determine it."""
        entries = self._log.of.get(operation.index, ())
        if len(entries) > 1:
            return None
        if not entries:
            return _without_effect(operation) if self._log.whole else None
        entry = entries[0]
        if entry.key != operation.key:
            return None
        if not entry.effective:
            return _without_effect(operation)
        if (operation.f == "acquire") != (entry.token is not None):
            return None
        if operation.f == "release" and self._holders.get(entry.index) != operation.token:
            return None
        end = self._end(entry)
        # An effect before its invocation means that the log does not belong to this history.
        return _took_effect(operation, entry, end, self._event(end)) if end > operation.index else None

    def _end(self, entry: Applied) -> int:
        """Return the position of the first event known to follow the entry's effect, or the length of the history."""
        end = len(self._events)
        place = bisect_right(self._indices, entry.index)
        if place < len(self._first_end):
            end = min(end, self._first_end[place])
        known_by = self._log.known_by.get(entry.index)
        if known_by is not None:
            end = min(end, bisect_right(self._times, known_by + ROUNDING_NS))
        return end

    def _event(self, end: int) -> Event:
        return self._events[min(end, len(self._events) - 1)]


def _ends(history: History, log: CommittedLog) -> dict[int, int]:
    """Map the log index of each successful grant or release to the history position of its completion."""
    ends: dict[int, int] = {}
    for operation in history.operations:
        if operation.outcome == "ok":
            for entry in log.of.get(operation.index, ()):
                if entry.effective:
                    ends[entry.index] = operation.end
    return ends


def _holders(log: CommittedLog) -> dict[int, int | None]:
    """Map each entry that removed a lock to the token that it removed."""
    held: dict[str | None, int] = {}
    removed: dict[int, int | None] = {}
    for index, entry in log.entries.items():
        if entry.token is not None:
            held[entry.key] = entry.token
        elif entry.result in (RELEASED, EXPIRED):
            removed[index] = held.pop(entry.key, None)
    return removed


def _took_effect(operation: Operation, entry: Applied, end: int, event: Event) -> Operation:
    token = operation.token if operation.f == "release" else entry.token
    known = Event(end, event.time, operation.process, "ok", operation.f, operation.key, {"token": token})
    return msgspec.structs.replace(
        operation,
        completion=known,
        end=end,
        outcome="ok",
        token=token,
        error=None,
        lease_ns=None,
        settled=entry.index,
    )


def _without_effect(operation: Operation) -> Operation:
    end = OPEN if operation.completion is None else operation.completion.index
    return msgspec.structs.replace(operation, end=end, outcome="fail", error=NO_EFFECT)
