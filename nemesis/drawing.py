"""How the fault `random` and the search draw a kind of fault, and the functions that draw its options."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from enum import Enum, auto

from cluster.faulty.power import CALLS, Keeps

Value = int | float | str | tuple[int, int] | tuple[str, ...]
Options = dict[str, Value]

MS = 1_000_000
#: How long a power cut waits for its disk call. Under load, a node makes most kinds of call within this time.
CALL_WITHIN_MS = 1500


@dataclass(frozen=True, slots=True)
class Draw:
    """A kind of fault in `random`. `options` gets the run's intensity, from 0.5 to 1.5.

    A kind that breaks a scenario's assumptions is drawn `only_named`, because a run whose violations are exempt proves
    little. So is one that needs more than a plain cluster.
    """

    options: Callable[[random.Random, float], Options] = lambda *_: {}
    _: KW_ONLY
    only_named: bool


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
    """A kind of fault in a walk. `weight` is its relative frequency; with `several`, it may hit many nodes at once.

    `rank` orders the moves, lowest first. What a seed draws depends on that order, so a new kind comes last.
    """

    part: Part
    weight: float
    options: Callable[[random.Random], Options] = lambda _: {}
    _: KW_ONLY
    rank: int
    several: bool = False


def random_delay(draws: random.Random, intensity: float) -> Options:
    low = max(1, int(draws.choice((2, 20, 80)) * intensity))
    return {"delay": (low, low * draws.choice((1, 3, 5)))}


def random_throttle(draws: random.Random, intensity: float) -> Options:
    return {"rate": int(draws.choice((2_000, 20_000, 200_000)) / intensity)}


def random_largest(draws: random.Random, intensity: float) -> Options:
    return {"largest": max(64, int(draws.choice((100, 200, 1_400)) / intensity))}


def random_share(draws: random.Random, intensity: float) -> Options:
    return {"share": round(min(1.0, draws.choice((0.02, 0.2, 0.6)) * intensity), 3)}


def random_stagger(draws: random.Random, intensity: float) -> Options:
    return {"stagger": (0, int(600 * intensity))} if draws.random() < 0.5 else {}


def random_clock(draws: random.Random, intensity: float) -> Options:
    match draws.choice(("jump", "strobe", "rate")):
        case "jump":
            return {"jump": int(draws.choice((-2_000, 300, 3_000, 60_000)) * intensity) * MS}
        case "strobe":
            return {"strobe": int(draws.choice((100, 1_000)) * intensity) * MS}
    return {"rate": draws.choice((0.5, 0.9, 1.2, 3.0))}


def random_interval(draws: random.Random, intensity: float) -> Options:
    return {"interval": (int(300 / intensity), int(1_500 / intensity))} if draws.random() < 0.5 else {}


def random_change(draws: random.Random, intensity: float) -> Options:  # noqa: ARG001
    return {"change": draws.choice(("remove", "replace"))}


def random_bits(draws: random.Random, intensity: float) -> Options:
    return {"bits": draws.choice((1, max(1, int(8 * intensity))))}


def random_age(draws: random.Random, intensity: float) -> Options:
    low = int(draws.choice((300, 1_000, 3_000)) * intensity)
    return {"age": (low, 2 * low)}


def random_starve(draws: random.Random, intensity: float) -> Options:
    return {"cpu": round(min(1.0, draws.choice((0.02, 0.05, 0.2)) / intensity), 3)}


def random_client_clock(draws: random.Random, intensity: float) -> Options:  # noqa: ARG001
    return {"jump": draws.choice((-60_000, -5_000, 5_000, 60_000)) * MS}


def walk_kill(draws: random.Random) -> Options:
    return {"stagger": (0, 1000)} if draws.random() < 0.5 else {}


def walk_power_cut(draws: random.Random) -> Options:
    if draws.random() < 0.7:
        return {"keeps": Keeps.SETUP.value}
    # With the directory changes so far, each call leaves another state.
    return {"keeps": Keeps.NAMES.value, "before": draws.choice(CALLS), "within": (CALL_WITHIN_MS, CALL_WITHIN_MS)}


def walk_clock(draws: random.Random) -> Options:
    # Only a jump past the end of a lease takes a lock from its holder.
    return {"clock": "wall", "jump": draws.choice((-120, -5, 5, 120, 120)) * 10**9}


def walk_flapping(_: random.Random) -> Options:
    return {"down": (200, 1800), "up": (100, 600)}


def walk_large_packets(_: random.Random) -> Options:
    return {"largest": 150}  # a lock service's writes are small


def walk_throttle(draws: random.Random) -> Options:
    return {"rate": draws.choice((2_000, 20_000))}


def walk_delay(draws: random.Random) -> Options:
    return {"delay": (1, draws.choice((10, 50, 200)))}
