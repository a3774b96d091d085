"""The themes of a search, and which of them comes next. A new theme is one row of `THEMES`.

One weighted mix of all faults spends little time on any of them, and a race needs many tries. So each period has one
theme, and the themes get equal shares of the time. A new kind of fault needs a row in `nemesis.walk.moves`, and a
place in a theme here.
"""

from __future__ import annotations

import random
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from nemesis import kinds
from nemesis.walk.moves import MOVES, outages

#: The calls a second that the clients may make in a theme's successive periods. The highest is meant to be out of
#: reach, but under it a snapshot may erase a node's damage before that shows.
RATES = (5000, 5000, 200, 5000, 5000, 30)


@dataclass(frozen=True, slots=True)
class Theme:
    """A period has three of the `main` kinds of fault, and often one of the `extras`. One kind takes nodes away.

    `steps` is its walk's gait. An `opening` gets one brief period before the theme's first, outside the theme's time.
    """

    name: str
    steps: str
    main: tuple[str, ...]
    extras: tuple[str, ...] = ()
    opening: Theme | None = None

    def fits(self, usable: Collection[str]) -> bool:
        return any(kind in usable for kind in self.main)

    def draw_kinds(self, usable: Sequence[str], draws: random.Random, tried: Collection[str] = ()) -> tuple[str, ...]:
        """Return the kinds of fault of one period. Those that have not been `tried` come first."""

        def some(names: Sequence[str], count: int) -> list[str]:
            # Sorting by this key draws without replacement, in proportion to the weights.
            order = {name: (name in tried, draws.expovariate(MOVES[name].weight)) for name in names if name in usable}
            return sorted(order, key=order.__getitem__)[:count]

        chosen = some(self.main, 3)
        if not outages(chosen):  # a skewed clock or a slow link matters most during a failover
            chosen += some(outages(self.extras), 1)
        chosen += some([kind for kind in self.extras if kind not in chosen], draws.choice((0, 1, 1)))
        return tuple(kind for kind in usable if kind in chosen)


#: In the order of their first turns, so that even a short search has kills, partitions and clock jumps.
THEMES = (
    Theme("kills", kinds.CRASHES, (kinds.KILL,), (kinds.COMMAND, kinds.STOP, kinds.CRASH_LOOP, kinds.CLIENT_KILL)),
    Theme(
        "relays",
        kinds.RELAYS,
        (kinds.KILL, kinds.PARTITION),  # a node returns with only what it has stored, or with all that it believed
        (kinds.COMMAND, kinds.PAUSE, kinds.STARVE, kinds.DELAY),
        opening=Theme("all nodes", kinds.ALL_NODES, (kinds.KILL,)),  # shows a lock that is kept only in memory
    ),
    Theme(
        "leaders",
        kinds.LEADERS,
        (kinds.PAUSE, kinds.PARTITION, kinds.CLOCK),
        (kinds.TRANSFER, kinds.MEMBERSHIP, kinds.CLIENT_PAUSE, kinds.FLAPPING, kinds.DELAY),
    ),
    Theme(
        "disks",
        kinds.MIXED,
        (kinds.POWER_CUT, kinds.DISK_STALL, kinds.DISK_SLOW, kinds.DISK_FULL, kinds.DISK_ERROR),
        (kinds.KILL, kinds.COMMAND),
    ),
    Theme(
        "links",
        kinds.MIXED,
        (
            kinds.DELAY,
            kinds.LOSS,
            kinds.RESET,
            kinds.STALL,
            kinds.LARGE_PACKETS,
            kinds.THROTTLE,
            kinds.CLIENT_PARTITION,
        ),
        (kinds.PARTITION, kinds.KILL),
    ),
)


def fitting(usable: Collection[str]) -> list[Theme]:
    """Return the themes that these kinds of fault allow, or else one that has them all."""
    return [theme for theme in THEMES if theme.fits(usable)] or [Theme("given", kinds.MIXED, tuple(usable))]


class Rotation:
    """Gives the next period to the theme that has had the least time."""

    def __init__(self) -> None:
        self._seconds: defaultdict[str, float] = defaultdict(float)
        self._turns: Counter[str] = Counter()

    def next_theme(self, usable: Collection[str]) -> Theme:
        return min(fitting(usable), key=lambda theme: self._seconds[theme.name])

    def next_rate(self, theme: Theme) -> float:
        """Return the rate of the theme's next period, and count that period."""
        self._turns[theme.name] += 1
        return RATES[(self._turns[theme.name] - 1) % len(RATES)]

    def spend(self, theme: Theme, seconds: float) -> None:
        self._seconds[theme.name] += seconds

    def lag_s(self, usable: Collection[str], equipped: Collection[str]) -> float:
        """Return by how many seconds the themes that need more than the `equipped` kinds are behind the others."""
        return self._seconds[self.next_theme(equipped).name] - self._seconds[self.next_theme(usable).name]
