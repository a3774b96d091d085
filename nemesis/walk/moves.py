"""The kinds of fault that a walk uses, what part each plays in it, and how its options are drawn.

Left out are the faults that break what any replicated service assumes, such as a wiped disk or corrupted packets, and
those at single requests, which `fencepost test` tries one by one.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from cluster.faulty.power import CALLS, Keeps
from nemesis import kinds
from nemesis.kinds import Value
from nemesis.spec import FaultSpec

Options = dict[str, Value]

#: How long a power cut waits for its disk call. Under load, a node makes most kinds of call within this time.
CALL_WITHIN_MS = 1500


class Part(Enum):
    #: Takes nodes away entirely, so the others must take over.
    OUTAGE = auto()
    #: Leaves its nodes half working, which stops some correct services for as long as it lasts.
    HINDRANCE = auto()
    #: Lasts for several epochs, and changes the timing of whatever happens meanwhile.
    BACKGROUND = auto()
    #: Starts work in a node, which the epoch's fault may interrupt.
    OPERATION = auto()


@dataclass(frozen=True, slots=True)
class Move:
    """A kind of fault in a walk. `weight` is its relative frequency; with `several`, it may hit many nodes at once."""

    part: Part
    weight: float = 1
    options: Callable[[random.Random], Options] = lambda _: {}
    several: bool = False


def _kill(draws: random.Random) -> Options:
    return {"stagger": (0, 1000)} if draws.random() < 0.5 else {}


def _power_cut(draws: random.Random) -> Options:
    if draws.random() < 0.7:
        return {"keeps": Keeps.SETUP.value}
    # With the directory changes so far, each call leaves another state.
    return {"keeps": Keeps.NAMES.value, "before": draws.choice(CALLS), "within": (CALL_WITHIN_MS, CALL_WITHIN_MS)}


def _clock(draws: random.Random) -> Options:
    # Only a jump past the end of a lease takes a lock from its holder.
    return {"clock": "wall", "jump": draws.choice((-120, -5, 5, 120, 120)) * 10**9}


#: A partition has several shapes, and leaves a leader with conflicting writes. Nodes also restart between epochs.
MOVES: Mapping[str, Move] = {
    kinds.KILL: Move(Part.OUTAGE, 8, _kill, several=True),
    kinds.POWER_CUT: Move(Part.OUTAGE, 8, _power_cut, several=True),
    kinds.PARTITION: Move(Part.OUTAGE, 32),
    kinds.PAUSE: Move(Part.OUTAGE, 2, several=True),
    kinds.STOP: Move(Part.OUTAGE, 1),
    kinds.MEMBERSHIP: Move(Part.HINDRANCE, 2),
    kinds.CRASH_LOOP: Move(Part.HINDRANCE, 1),
    kinds.FLAPPING: Move(Part.HINDRANCE, 1, lambda _: {"down": (200, 1800), "up": (100, 600)}),
    kinds.DISK_STALL: Move(Part.HINDRANCE, 1),
    kinds.DISK_FULL: Move(Part.HINDRANCE, 0.5),
    kinds.DISK_ERROR: Move(Part.HINDRANCE, 0.5),
    kinds.RESET: Move(Part.HINDRANCE, 1, lambda _: {"interval": (20, 400)}),
    kinds.STALL: Move(Part.HINDRANCE, 1),
    kinds.LARGE_PACKETS: Move(Part.HINDRANCE, 0.5, lambda _: {"largest": 150}),  # a lock service's writes are small
    kinds.THROTTLE: Move(Part.HINDRANCE, 0.5, lambda draws: {"rate": draws.choice((2_000, 20_000))}),
    kinds.STARVE: Move(Part.HINDRANCE, 0.5, lambda _: {"cpu": 0.02}),
    kinds.CLIENT_PARTITION: Move(Part.HINDRANCE, 0.5),
    kinds.DELAY: Move(Part.BACKGROUND, 2, lambda draws: {"delay": (1, draws.choice((10, 50, 200)))}, several=True),
    kinds.LOSS: Move(Part.BACKGROUND, 0.5),
    kinds.DISK_SLOW: Move(Part.BACKGROUND, 2, lambda _: {"slow": (5, 300)}, several=True),
    kinds.CLOCK: Move(Part.BACKGROUND, 1, _clock),
    kinds.CLIENT_PAUSE: Move(Part.BACKGROUND, 0.5),
    kinds.CLIENT_KILL: Move(Part.BACKGROUND, 2),
    kinds.TRANSFER: Move(Part.OPERATION, 3),
    kinds.COMMAND: Move(Part.OPERATION, 4),
}


def outages(named: Iterable[str]) -> list[str]:
    """Return those of the kinds that take nodes away entirely."""
    return [kind for kind in named if kind in MOVES and MOVES[kind].part is Part.OUTAGE]


def draw(kind: str, nodes: tuple[str, ...], draws: random.Random, **more: Value) -> FaultSpec:
    """Return a fault of this kind on these nodes, unless the kind has targets of its own."""
    options = tuple(sorted({**MOVES[kind].options(draws), **more}.items()))
    if kinds.KINDS[kind].aims is kinds.TargetType.CLIENTS:
        return FaultSpec(kind, "one", options=options)
    if kind == kinds.TRANSFER:
        return FaultSpec(kind, "follower", options=options)
    shape = "one" if kind == kinds.PARTITION else None
    return FaultSpec(kind, nodes, shape, options=options)


def crash(kind: str, nodes: tuple[str, ...]) -> FaultSpec:
    """Return a kill or a power cut that waits for nothing."""
    return FaultSpec(kind, nodes, options=(("keeps", Keeps.SETUP.value),) if kind == kinds.POWER_CUT else ())


def sample(kind: str) -> FaultSpec:
    """Return a fault that needs the same of its place as all that a walk draws of this kind."""
    return draw(kind, (), random.Random(0))
