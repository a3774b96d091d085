"""Breadth-first search of all states within the bounds. The first violation has the shortest trace."""

from __future__ import annotations

import time
from array import array
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from cluster.explore.invariants import InvariantError
from cluster.explore.state_space import Event, Space, State
from cluster.plurals import counted


class InitialStateError(Exception):
    """The requested initial state cannot be reached within the bounds."""


#: The number of states expanded between checks of the time and state limits.
LIMIT_CHECK_INTERVAL = 256


@dataclass(slots=True)
class Explored:
    """The result of a search. Every state within `depth` events was checked. `complete` means that the bounds allow no
    further state. `trace` lists the events from the initial state to the violation."""

    depth: int = 0
    states: int = 0
    steps: int = 0
    seconds: float = 0.0
    complete: bool = False
    interrupted: bool = False
    violation: InvariantError | None = None
    trace: Sequence[Event] = field(default_factory=tuple)

    def describe(self) -> str:
        return f"depth {self.depth:>3}   {self.states:>9,} states {self.steps:>10,} steps {self.seconds:>7.1f} s"

    def verdict(self) -> str:
        if self.violation is not None:
            return (
                f"violated    {self.violation.claim}, after {counted(len(self.trace), 'event')};"
                f" {self.states:,} states seen, {self.seconds:.1f} s"
            )
        if self.complete:
            return f"valid       in all {self.states:,} states within these bounds ({self.seconds:.1f} s)"
        return (
            f"valid       in all states up to {self.depth} events from the start; {self.states:,} states seen, "
            f"{self.seconds:.1f} s. Longer traces were not checked"
        )

    def to_dict(self) -> dict[str, object]:
        return {
            "depth": self.depth,
            "states": self.states,
            "steps": self.steps,
            "seconds": round(self.seconds, 3),
            "complete": self.complete,
            "interrupted": self.interrupted,
            "violated": None if self.violation is None else self.violation.claim,
            "message": None if self.violation is None else self.violation.message,
        }


def explore(
    space: Space,
    *,
    begin: Sequence[Event] = (),
    depth: int | None = None,
    for_s: float | None = None,
    states_max: int | None = None,
    observe: Callable[[Explored], None] = lambda _: None,
    clock: Callable[[], float] = time.monotonic,
) -> Explored:
    """Explore from the state after the events `begin`, for at most `depth` more events, `for_s` seconds or `states_max`
    states. Call `observe` after each completed depth. On Ctrl-C, return the partial result."""
    explored = Explored()
    started = clock()
    first = space.first()
    for event in begin:
        after = space.step(first, event)
        assert after is not None, "the initial events must stay within the bounds"
        first = after
    seen: set[State] = {first}
    parents, events = array("q", [-1]), [("", 0, 0)]
    level: list[tuple[State, int]] = [(first, 0)]
    try:
        while level and (depth is None or explored.depth < depth):
            following: list[tuple[State, int]] = []
            for count, (state, number) in enumerate(level):
                if count % LIMIT_CHECK_INTERVAL == 0:
                    explored.seconds = clock() - started
                    late = for_s is not None and explored.seconds >= for_s
                    if late or (states_max is not None and len(seen) >= states_max):
                        explored.states = len(seen)
                        return explored
                for event in space.events(state):
                    explored.steps += 1
                    try:
                        after = space.step(state, event)
                    except InvariantError as violation:
                        explored.violation = violation
                        explored.trace = (*begin, *_back(parents, events, number), event)
                        explored.states, explored.seconds = len(seen), clock() - started
                        return explored
                    if after is not None and after not in seen:
                        seen.add(after)
                        following.append((after, len(parents)))
                        parents.append(number)
                        events.append(event)
            level = following
            explored.depth += 1
            explored.states, explored.seconds = len(seen), clock() - started
            observe(explored)
    except KeyboardInterrupt:
        explored.interrupted = True
        explored.states, explored.seconds = len(seen), clock() - started
        return explored
    explored.complete = not level
    return explored


def _back(parents: Sequence[int], events: Sequence[Event], number: int) -> list[Event]:
    trace = []
    while number > 0:
        trace.append(events[number])
        number = parents[number]
    return trace[::-1]


def elect(space: Space, node: int = 0) -> list[Event]:
    """Return the events that make `node` the leader of a new cluster, with its first entry applied everywhere and no
    message in flight. Raises InitialStateError, InvariantError."""
    if not (space.bounds.timeouts and space.bounds.beats):
        raise InitialStateError("electing a leader takes at least one timeout and one heartbeat")
    events: list[Event] = [("timeout", node, 0)]
    state = space.step(space.first(), events[0])
    beats = 0
    while state is not None:
        pending = [e for e in space.events(state) if e[0] in ("deliver", "sync")]
        if not pending:
            if beats == 1:
                break
            pending = [("beat", node, 0)]
            beats += 1
        events.append(pending[0])
        state = space.step(state, pending[0])
    if state is None:
        raise InitialStateError("electing a leader needs more messages per link; raise in_flight")
    return events
