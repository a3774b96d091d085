"""Decides linearizability of a FIFO queue whose values were each enqueued once.

The history is linearizable if and only if (Henzinger, Sezgin & Vafeiadis 2013; Bouajjani, Emmi, Enea & Hamza 2015):

1. each value is dequeued at most once, and not before it was enqueued;
2. no value is overtaken: enqueued strictly before another one, but dequeued strictly after it or never;
3. each dequeue that found the queue empty contains a moment at which no value was certainly in the queue.

A dequeue of unknown outcome may have removed a value that seems to remain. If there is one, contradictions that depend
on a value that was never dequeued are left to the search.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from checker.search.calls import OPEN, Call
from checker.search.models import Model, hashable
from checker.search.rules.contradiction import Contradiction


class _QueuedInterval(NamedTuple):
    """The interval in which a value is certainly in the queue: from the end of its enqueue to the start of its
    dequeue."""

    since: int
    until: int
    enqueue: Call
    dequeue: Call | None


def decide(calls: Sequence[Call], _: Model) -> bool | Contradiction | None:
    """Decide a queue's history; see `checker.search.rules.decide`."""
    enqueues: dict[Any, Call] = {}
    dequeues: dict[Any, Call] = {}
    empty: list[Call] = []
    guesses = False
    for call in calls:
        if call.f == "enqueue":
            if enqueues.setdefault(hashable(call.value), call) is not call:
                return None
        elif call.outcome != "ok":
            guesses = True
        elif call.result is None:
            empty.append(call)
        elif dequeues.setdefault(value := hashable(call.result), call) is not call:
            return Contradiction.of("a value was dequeued twice, but enqueued at most once", dequeues[value], call)
    if None in enqueues:
        return None
    for value, dequeue in dequeues.items():
        enqueue = enqueues.get(value)
        if enqueue is None:
            return Contradiction.of("a dequeued value was never enqueued", dequeue)
        if dequeue.end < enqueue.start:
            return Contradiction.of("a value was dequeued before it was enqueued", dequeue, enqueue)
    stays = []
    for value, enqueue in enqueues.items():
        taken = dequeues.get(value)
        since = enqueue.end if taken is None else min(enqueue.end, taken.end)
        if since < OPEN:
            stays.append(_QueuedInterval(since, OPEN if taken is None else taken.start, enqueue, taken))
    stays.sort()
    found = _overtaken(stays, enqueues, dequeues)
    if found is None:
        found = _never_empty(stays, empty)
    if found is None:
        return True
    return None if guesses and any(call.f == "enqueue" and _stayed(call, dequeues) for call in found.calls) else found


def _stayed(enqueue: Call, dequeues: dict[Any, Call]) -> bool:
    return hashable(enqueue.value) not in dequeues


def _overtaken(
    stays: Sequence[_QueuedInterval], enqueues: dict[Any, Call], dequeues: dict[Any, Call]
) -> Contradiction | None:
    """Return a contradiction if a value was enqueued strictly before another but dequeued after it, or never."""
    last: _QueuedInterval | None = None
    place = 0
    for value, dequeue in sorted(dequeues.items(), key=lambda item: enqueues[item[0]].start):
        while place < len(stays) and stays[place].since < enqueues[value].start:
            last = stays[place] if last is None or stays[place].until > last.until else last
            place += 1
        if last is not None and last.until > dequeue.end:
            reason = f"{last.enqueue.value!r} was enqueued before {value!r}, but was not dequeued before it"
            return Contradiction.of(reason, last.enqueue, enqueues[value], dequeue, last.dequeue)
    return None


def _never_empty(stays: Sequence[_QueuedInterval], empty: Sequence[Call]) -> Contradiction | None:
    """Return a contradiction if a dequeue found the queue empty although it held a value throughout that call."""
    place, since, until = 0, OPEN, -1
    covering: list[_QueuedInterval] = []
    for call in sorted(empty, key=_start):
        while place < len(stays) and stays[place].since < call.start:
            stay = stays[place]
            place += 1
            if stay.until <= stay.since:
                continue
            if stay.since > until:
                since, until, covering = stay.since, stay.until, [stay]
            elif stay.until > until:
                until = stay.until
                covering.append(stay)
        # Stays that begin during the call may extend the cover.
        end, more, at = until, list(covering), place
        while end < call.end and at < len(stays) and stays[at].since < end:
            if stays[at].until > end:
                end = stays[at].until
                more.append(stays[at])
            at += 1
        if since < call.start and end > call.end and until > call.start:
            by = [stay for stay in more if stay.until > call.start]
            cited = [one for stay in by for one in (stay.enqueue, stay.dequeue)]
            return Contradiction.of("a dequeue found nothing, although the queue was never empty", call, *cited)
    return None


def _start(call: Call) -> int:
    return call.start
