"""Whether the grants of one key can have been in force one after the other, by trying everything: the yardstick for
`mutual-exclusion`, for small histories only.

The history is walked event by event. Before each event the key may be granted to any acquire that is open, once nobody
is in force any more; an acquire that completes must have been granted. Whoever is granted the key is in force until its
lease is over or its client gives it up. A renewal that is known to have happened must have found its grant in force.
All configurations that can be reached are kept.

With tokens each grant needs a larger one than the last. Those that no acquire is known to have got are granted at any
time before they are shown, and nothing is promised for them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from checker.history import Event

NEVER = 1 << 62


@dataclass
class _Grant:
    """Positions of events: from `asked` on it may begin, at `told` it has, from `given_up` on its client believes in it
    no more. Renewals are [invoke, end, lease, whether it happened for certain]."""

    asked: int
    told: int
    lease: int | None = None
    given_up: int = NEVER
    renewals: list[tuple[int, int, int | None, bool]] = field(default_factory=list)


class _State(NamedTuple):
    """Who was granted the key last, until when it is in force at least, and which of its renewals took effect; who was
    granted it so far; and the time."""

    holder: Any
    until: int
    renewed: frozenset[int]
    granted: frozenset[Any]
    now: int


def one_after_the_other(events: Sequence[Event], clock_error: float = 0.0) -> bool:
    """`events` are of one key. Operations name the token of their grant, or its handle; each is granted once."""
    grants = _grants(events)
    tokens = sorted(name for name in grants if isinstance(name, int))
    ordered = bool(tokens) and all(
        grants[one].asked < grants[other].told for place, one in enumerate(tokens) for other in tokens[place:]
    )
    if not ordered:
        grants = {name: grant for name, grant in grants.items() if grant.asked >= 0}
    reached = {_State(None, 0, frozenset(), frozenset(), 0)}
    for event in events:
        reached = set(_before(event, reached, grants, 1 - clock_error, ordered=ordered))
        told = {name for name, grant in grants.items() if grant.told == event.index}
        reached = {state._replace(now=event.time) for state in reached if told <= state.granted}
        if not reached:
            return False
    return True


def _before(
    event: Event, reached: set[_State], grants: dict[Any, _Grant], share: float, *, ordered: bool
) -> Iterator[_State]:
    """All that can be the case just before the event."""
    left, seen = list(reached), set(reached)
    while left:
        state = left.pop()
        yield state
        for after in (
            *_renewals(event, state, grants, share),
            *_grantings(event, state, grants, share, ordered=ordered),
        ):
            if after not in seen:
                seen.add(after)
                left.append(after)


def _renewals(event: Event, state: _State, grants: dict[Any, _Grant], share: float) -> Iterator[_State]:
    if state.holder is None:
        return
    for place, (invoked, end, lease, _) in enumerate(grants[state.holder].renewals):
        if invoked < event.index <= end and place not in state.renewed:
            until = state.now if lease is None else state.now + int(lease * share)
            yield state._replace(until=until, renewed=state.renewed | {place})


def _grantings(
    event: Event, state: _State, grants: dict[Any, _Grant], share: float, *, ordered: bool
) -> Iterator[_State]:
    now = state.now
    if state.holder is not None:
        held = grants[state.holder]
        if held.given_up >= event.index:
            sure = {place for place, renewal in enumerate(held.renewals) if renewal[3]}
            if state.until > event.time or not sure <= state.renewed:
                return
            now = max(now, state.until)
    for name, grant in grants.items():
        if (
            grant.asked >= event.index
            or name in state.granted
            or (ordered and any(name < one for one in state.granted))
        ):
            continue
        until = now if grant.lease is None else now + int(grant.lease * share)
        yield _State(name, until, frozenset(), state.granted | {name}, now)


def _grants(events: Sequence[Event]) -> dict[Any, _Grant]:
    """By their tokens or handles."""
    found: dict[Any, _Grant] = {}
    invokes: dict[Any, Event] = {}
    calls: list[tuple[Event, Event | None]] = []
    for event in events:
        if event.type == "invoke":
            invokes[event.process] = event
        else:
            calls.append((invokes.pop(event.process), event))
    calls += [(invoke, None) for invoke in invokes.values()]
    for invoke, done in calls:
        if done is None or done.type != "ok" or (name := _name(invoke, done)) is None:
            continue
        known = found.setdefault(name, _Grant(-1, done.index))
        known.told = min(known.told, done.index)
        if invoke.f == "acquire":
            known.asked, known.lease = invoke.index, _lease(invoke)
    for invoke, done in calls:
        grant = found.get(_name(invoke, None))
        if grant is None or grant.lease is None:
            continue
        kind, end = ("info", NEVER) if done is None or done.type == "info" else (done.type, done.index)
        refused = kind == "fail" and done is not None and done.error == "not-held"
        holder = next(other.process for other, _ in calls if other.index == grant.asked)
        later = [
            other for other, _ in calls if other.index > invoke.index and _name(other, None) == _name(invoke, None)
        ]
        stray = invoke.process != holder and any(other.process == holder for other in later)
        if invoke.f == "release" and refused and stray:
            continue
        if invoke.f == "release" and (kind != "fail" or refused):
            grant.given_up = min(grant.given_up, invoke.index)
        elif invoke.f == "renew" and refused:
            grant.given_up = min(grant.given_up, end)
        elif invoke.f == "renew" and kind != "fail":
            grant.renewals.append((invoke.index, end, _lease(invoke), kind == "ok"))
    for invoke, done in calls:
        if invoke.f == "acquire" and done is not None and done.type == "ok":
            again = [
                other.index
                for other, answer in calls
                if (other.f, other.process) == ("acquire", invoke.process) and answer and answer.type == "ok"
            ]
            grant = found[_name(invoke, done)]
            grant.given_up = min([grant.given_up, *(index for index in again if index > invoke.index)])
    return found


def _name(invoke: Event, done: Event | None) -> Any:
    value = {**(invoke.value or {}), **((done.value if done is not None else None) or {})}
    return value["token"] if "token" in value else f"handle {value['grant']}" if "grant" in value else None


def _lease(invoke: Event) -> int | None:
    lease_ms = (invoke.value or {}).get("lease_ms")
    return None if lease_ms is None else round(lease_ms * 1_000_000)
