"""Finds the moves that led to a violation in a search, and builds the scenario that repeats them.

A walk reads its keys back after each move, so the move during which a violation showed is the likeliest cause. But
that move may only have exposed older damage, so a replay also has the ones before it.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, replace

from checker.history import NEMESIS, Event
from checker.severity import proves_itself
from checker.timeline import NANOSECONDS
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.scenario import Scenario
from nemesis import kinds
from nemesis.walk.move_names import MOVE, is_composed, name_of

#: A node that an epoch has damaged leads two epochs later.
MOVES_MAX = 3
#: A replay walks for at least this long, and for twice the time that its moves took.
WALK_S_MIN = 40


@dataclass(frozen=True, slots=True)
class RecordedMoves:
    """The last moves of a `period` before some moment, and the seconds from the first of them to that moment."""

    period: Scenario
    moves: tuple[str, ...]
    seconds: float

    @property
    def last(self) -> str:
        return name_of(self.moves[-1])

    def replay(self, name: str) -> Scenario:
        """Return the period with only these moves. It tries the last one alone before it repeats them all."""
        period = self.period
        (walk,) = period.nemesis
        options = {option: value for option, value in walk.options if option not in (kinds.FIRST, kinds.SKIP)}
        options[kinds.REPEATED] = (self.moves[-1], *self.moves) if self.moves[1:] else self.moves
        for_ns = max(WALK_S_MIN, math.ceil(2 * self.seconds)) * NANOSECONDS
        return replace(
            period,
            name=name,
            nemesis=(replace(walk, for_ns=for_ns, options=tuple(sorted(options.items()))),),
            time_limit_ns=period.time_limit_ns - walk.for_ns + for_ns,
            checks=tuple(filter(proves_itself, period.checks)),  # only a search can confirm the others
            reproduces=None,
        )


def _announced(attempt: Attempt) -> list[Event]:
    return [event for event in attempt.evidence.history.events if event.process == NEMESIS and event.f == MOVE]


def names(attempt: Attempt) -> set[str]:
    """Return the names of all moves that a period has begun."""
    return {name_of((event.value or {})[MOVE]) for event in _announced(attempt)}


def until(attempt: Attempt, time_s: float = math.inf) -> RecordedMoves | None:
    """Return the last moves that a period had begun by a time; None if it had begun none."""
    events = attempt.evidence.history.events
    begun = [event for event in _announced(attempt) if event.time <= time_s * NANOSECONDS]
    if not begun:
        return None
    struck_s = (fault.start_s for fault in attempt.evidence.timeline.faults if fault.start > begun[-1].index)
    if begun[1:] and min(struck_s, default=0) > time_s:  # a call that the previous move held up has ended only now
        begun.pop()
    begun = begun[-MOVES_MAX:]
    seconds = min(time_s, events[-1].time / NANOSECONDS) - begun[0].time / NANOSECONDS
    return RecordedMoves(attempt.case.scenario, tuple((event.value or {})[MOVE] for event in begun), seconds)


def last_composed(attempt: Attempt) -> tuple[str, ...]:
    """Return the composed races among a period's last moves. No other search would make them by itself."""
    last = until(attempt)
    return () if last is None else tuple(filter(is_composed, last.moves))
