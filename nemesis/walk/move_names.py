"""Names the moves of a walk, so that a history can record them and a scenario can repeat or skip them.

A *move* is a race, a handover or an epoch. Its *name*, such as `restart-voters` or `kill-leader`, says which fault hit
which role. What else was drawn for it follows after plus signs, as in `kill-leader+flooded+ahead+restart-one`.

A composed race is written as its steps. Its name leaves out the calls and times, as in `pause leader > kill others`,
or is that of the script with the same faults.
"""

from __future__ import annotations

from typing import NamedTuple

from nemesis import kinds
from nemesis.walk import handovers, race_steps, situations
from nemesis.walk.decks import BRIDGE, EVERY, ISOLATED, ONE_WAY, Aim
from nemesis.walk.moves import MOVES, Part
from nemesis.walk.race_scripts import NEEDS, SCRIPTS
from nemesis.walk.race_steps import Race
from nemesis.walk.situations import Situation

#: The event that begins a move in a history, and the field of its value.
MOVE = "move"
A_MOVE = "a move from a search's history, such as restart-voters or kill-leader"
A_RACE = "steps that can run in their order, such as: pause leader > await successor > kill others"
#: No client sees the damage of a follower. So after a race with this ending, the node that it hit leads, and is asked.
ASK = "+ask"
#: After any other script, a node that was hit leads anyway.
ASKING = {race: race + ASK for race in ("depose-unawares", "deliver-late", "stop-under-load")}
_SCRIPT_WITH = {race_steps.outline(race): name for name, race in SCRIPTS.items()}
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
    if outline := race_steps.outline(race_of(move)):
        return _SCRIPT_WITH.get(outline) or race_steps.text_of(outline)
    return move.partition("+")[0]


def race_of(move: str) -> Race:
    """Return the steps of a script or a composed race; none for any other text."""
    text = move.removesuffix(ASK)
    return SCRIPTS.get(text) or race_steps.parse(text) or ()


def is_composed(move: str) -> bool:
    return race_steps.parse(move.removesuffix(ASK)) is not None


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
    return bool(race_of(text)) or text in handovers.HANDOVERS or epoch_of(text) is not None


def kinds_of(move: str) -> set[str]:
    """Return the kinds of fault without which a move cannot be made."""
    if move in handovers.HANDOVERS:
        return handovers.kinds_of(move)
    if (epoch := epoch_of(move)) is None:
        return NEEDS.get(move.removesuffix(ASK)) or race_steps.kinds_of(race_of(move))
    return {epoch.kind} if epoch.kind else set()
