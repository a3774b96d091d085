"""Reads what a scripted run recorded about its story: its rounds, roles and steps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from checker.events import NEMESIS, Event

#: The names of the nemesis's events: a round begins or ends, a role gets its node, a step ends, a caveat applies.
ROUND, ROLE, STEP, CAVEAT = "round", "role", "step", "caveat"
#: The `demand` of the coverage finding for a story that did not happen.
DEMAND = "story"
#: Marks a caveat because of which the story did not happen, although some of its rounds did.
SHORTFALL = "shortfall"
#: In a step's event: since when (ns) its calls had failed to get the service that it `needs`.
UNSERVED_SINCE = "unserved_since"


@dataclass(slots=True)
class Round:
    """One performance of a story. `why` says what did not happen, and `events` are the nemesis's during the round."""

    number: int
    #: The author's name of each fault, by its ID in the history.
    names: dict[str, str]
    #: None if the history ends before the round does.
    happened: bool | None = None
    why: str | None = None
    events: list[Event] = field(default_factory=list)


def rounds(events: Iterable[Event]) -> list[Round]:
    found: list[Round] = []
    for event in events:
        if event.process != NEMESIS or event.value is None:
            continue
        if event.f == ROUND and isinstance(names := event.value.get("names"), dict):
            found.append(Round(len(found) + 1, names))
        elif found and event.f == ROUND:
            found[-1].happened, found[-1].why = event.value.get("happened"), event.value.get("why")
        elif found:
            found[-1].events.append(event)
    return found


def not_happened(events: Iterable[Event]) -> str | None:
    """Return why the story did not happen; None if it did, or was stopped on course, or if there is none."""
    played = rounds(events)
    if any(round.happened is not False for round in played):
        return next((str(note.get("says")) for note in _notes(played) if note.get(SHORTFALL)), None)
    return next((round.why for round in played if round.why), None)


def caveats(events: Iterable[Event]) -> Iterator[str]:
    """Yield what went otherwise than written, and may be intended."""
    played = rounds(events)
    yield from dict.fromkeys(str(note.get("says")) for note in _notes(played) if not note.get(SHORTFALL))
    missed = [round for round in played if round.why]
    if missed and any(round.happened for round in played):
        yield f"the story did not happen in {len(missed)} of {len(played)} rounds: {missed[0].why}"


def _notes(played: Iterable[Round]) -> Iterator[dict[str, Any]]:
    return (event.value or {} for round in played for event in round.events if event.f == CAVEAT)
