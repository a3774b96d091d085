"""The one record of a wait for service that ran out. `checker.service` judges it, and no waiter does.

A walk of faults, its roll call and the final phase write it as an event. The calls of a step with `must_serve` are
their own record, and so are those of a story's step that ran out of time for what it `needs`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator

import msgspec

from checker import story
from checker.error_reasons import HELD, NOT_HELD, STEPPED_DOWN, UNABLE
from checker.history import NEMESIS, Event, History, Operation

#: The event's name says what was owed: service by any node outside a fault; by each healed node or client.
NO_FAILOVER, NO_RECOVERY = "no-failover", "no-recovery"
#: The step of the final acquires of fresh keys. Each key is tried once, so only their whole wait can be judged.
SERVICE_CHECK = "service-check"


class Wait(msgspec.Struct, frozen=True, omit_defaults=True):
    """The event's value: `call` did not work for the last `ms`, at these `nodes` or only for their `clients`.

    During a fault of some `kind`, `nodes` are its targets, and all others were asked. `without` has nodes that a fault
    kept out meanwhile. With `again`, the same wait had just run out, and was repeated without load. With
    `after_swap`, a node that had been away may not have rejoined before the fault began.
    """

    ms: int
    nodes: tuple[str, ...] = ()
    clients: tuple[int, ...] = ()
    call: str = "acquire"
    kind: str | None = None
    without: tuple[str, ...] = ()
    again: bool = False
    after_swap: bool = False

    def to_value(self) -> dict[str, object]:
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, object])


def has_worked(completion: Event) -> bool:
    """Return whether an acquire was granted, or another call was answered or is not offered."""
    answered = completion.f != "acquire" and completion.error in (HELD, NOT_HELD, STEPPED_DOWN, UNABLE)
    return completion.type == "ok" or answered


def recorded(events: Iterable[Event]) -> Iterator[tuple[Event, Wait]]:
    """Yield the waits in which service may have been owed, each with its event."""
    for event in events:
        if event.f in (NO_FAILOVER, NO_RECOVERY) and event.process == NEMESIS:
            try:
                yield event, msgspec.convert(event.value, Wait)
            except msgspec.ValidationError:  # another tool's history may have any event
                continue


def failed_steps(history: History, steps: Collection[str]) -> list[list[Operation]]:
    """Return the attempts of each of these steps that got no grant."""
    attempts: defaultdict[tuple[str, str], list[Operation]] = defaultdict(list)
    for call in history.operations if steps else ():
        if call.f == "acquire" and call.value.get("step") in steps:
            attempts[call.value["step"], call.key].append(call)
    return [calls for calls in attempts.values() if all(call.outcome != "ok" for call in calls)]


def is_unmet_need(event: Event) -> bool:
    """Return whether the event ends a step that did not get the service that it needs."""
    if event.f != story.STEP or event.process != NEMESIS:
        return False
    return isinstance((event.value or {}).get(story.UNSERVED_SINCE), int)


def unmet_needs(history: History, client_of: Callable[[Operation], int]) -> Iterator[tuple[str, list[Operation]]]:
    """Yield the name and the failed attempts of each such step."""
    for event in filter(is_unmet_need, history.events):
        step = event.value or {}
        calls = history.by_key.get(str(step.get("key")), ())
        own = (call for call in calls if (call.f, client_of(call)) == (step.get("do"), step.get("client")))
        if attempts := [call for call in own if step[story.UNSERVED_SINCE] <= call.invoke.time < event.time]:
            yield str(step.get("name")), attempts
