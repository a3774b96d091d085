"""Names the moves of a walk, so that a history can record them and a scenario can repeat or skip them.

A *move* is a race, a handover or an epoch. Its *name*, such as `restart-voters` or `kill-leader`, says which fault hit
which role. What else was drawn for it follows after plus signs, as in `kill-leader+flooded+ahead+restart-one`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from nemesis import kinds
from nemesis.kinds import CLOCK, DELAY, DISK_STALL, KILL, PARTITION, POWER_CUT, STALL, STOP
from nemesis.walk import handovers, situations
from nemesis.walk.decks import BRIDGE, EVERY, ISOLATED, ONE_WAY, Aim
from nemesis.walk.moves import MOVES, Part
from nemesis.walk.situations import Situation

#: The event that begins a move in a history, and the field of its value.
MOVE = "move"
A_MOVE = "a move from a search's history, such as restart-voters or kill-leader"
#: The kinds of fault that each race needs. The first race measures an election.
RACES: Mapping[str, set[str]] = {
    "depose-unawares": {PARTITION},
    "restart-voters": {KILL},
    "lose-new-leader": {PARTITION, KILL},
    "crash-writing-followers": {DISK_STALL, POWER_CUT, KILL},
    "crash-under-load": {KILL},
    "promote-straggler": {PARTITION, KILL},
    "delay-votes": {DELAY},
    "deliver-late": {STALL},
    "stop-under-load": {STOP},
    "jump-clock": {CLOCK},
}
#: These hit only the leader, and leave it a follower, whose damage no client sees. So it then leads again, and is
#: asked. After any other race, a node that was hit leads anyway.
ASKING = {race: f"{race}+ask" for race in ("depose-unawares", "deliver-late", "stop-under-load")}
_RESTARTS = {0: "", 1: "restart-one", EVERY: "restart-rest"}
_EARLY = "early"


class Epoch(NamedTuple):
    """What an epoch was dealt; see `Decks`. Without a `kind`, it has only background faults."""

    kind: str | None
    aim: Aim = Aim.LEADER
    shape: str = ISOLATED
    situation: Situation | None = None
    restarts: int = 0
    ends_early: bool = False

    @property
    def name(self) -> str:
        if self.kind is None:
            return "no-outage"
        return f"{self.kind}-{self.aim.name.lower() if self.shape == ISOLATED else self.shape}"

    @property
    def move(self) -> str:
        aspects = self.situation[1:] if self.situation else ()
        return "+".join(filter(None, (self.name, *aspects, _RESTARTS[self.restarts], _EARLY * self.ends_early)))


_MAIN_KINDS = [kind for kind in MOVES if MOVES[kind].part in (Part.OUTAGE, Part.HINDRANCE)]
_WHOLE = [Epoch(kind, aim) for kind in _MAIN_KINDS for aim in Aim]
_PARTIAL = [Epoch(kinds.PARTITION, shape=shape) for shape in (ONE_WAY, BRIDGE)]
_EPOCHS = {epoch.name: epoch for epoch in (Epoch(None), *_WHOLE, *_PARTIAL)}


def name_of(move: str) -> str:
    return move.partition("+")[0]


def epoch_of(move: str) -> Epoch | None:
    """Return the epoch that a move stands for; None for a race, or for any other text."""
    name, *details = move.split("+")
    if (epoch := _EPOCHS.get(name)) is None:
        return None
    epoch = epoch._replace(
        situation=situations.BY_NAME.get("+".join([str(epoch.kind), *details[:2]])),
        restarts=next((count for count, word in _RESTARTS.items() if word in details), 0),
        ends_early=_EARLY in details,
    )
    return epoch if epoch.move == move else None


def is_move(text: str) -> bool:
    return text in (*RACES, *ASKING.values(), *handovers.HANDOVERS) or epoch_of(text) is not None


def kinds_of(move: str) -> set[str]:
    """Return the kinds of fault without which a move cannot be made."""
    if move in handovers.HANDOVERS:
        return handovers.kinds_of(move)
    if (epoch := epoch_of(move)) is None:
        return RACES[name_of(move)]
    return {epoch.kind} if epoch.kind else set()
