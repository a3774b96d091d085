"""Verifies, edge by edge, that operations of a key contradict each other.

A cycle says of moments and events, each, that it comes before the next, and the last before the first. Moments are
those at which a token's interval is entered and left; events are the ends of operations, and times. There is nothing to
believe in an edge: it names the rule that makes it true, and the operations that the rule asks for are looked up in the
history.

- `order`: an event, or a time in nanoseconds, comes before another one
- `tokens`: tokens are held in their order, each entered before it is left
- `effect`: an operation that was granted, released or saw a token bounds its moments
- `once`: two operations that can't both have happened: each would have to end before the other
- `nobody`: a token was shown by an operation before anybody had asked who can have been granted it
- `leave`: an observation contradicts a state. Once that is entered before it began (`since`: the edges that say so) the
  state must be left before it ends
- `lease`: a grant that ended before some event (`since`: the edges that say so) was granted before another one, or its
  lease can't have been over; clocks err by a declared share
- `last`: nothing was shown after the last token, so what ends the last free interval comes after everything
- `counted`: in whichever way acquires of unknown outcome are used, a moment comes before an event, or after it. That is
  found by counting them, from the beginning of the history (`checker.verifier.counting`)
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

from checker.history import OPEN, Operation
from checker.verifier.clock import Clock, Lease

#: A moment ("enter", "exit", with a token; "never"), an event ("invoke", "end", with the operation's invoke) or a time.
Point = tuple[str, int]

NEVER: Point = ("never", 0)

#: Edges of a cycle, and of what each rests on, that anybody would want to read.
EDGES_MAX = 100


class InvalidEdgeError(Exception):
    """An edge does not hold; the message says which, and why."""


class Step(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True, frozen=True):
    before: Point
    after: Point
    rule: str
    since: tuple[Step, ...] = ()


class Reach(NamedTuple):
    """Where a moment can lie, by the number of unknown acquires used: from the invoke of the last one of these, and
    from `earliest`, to `latest`. Nothing in `latest`: the moment has no place."""

    moment: Point
    earliest: int
    latest: Mapping[int, int]


class Time(NamedTuple):
    """What makes leases last: the clock in whose numbers the operations are, the leases that must be kept by their
    tokens, and from when to when (in numbers) the declared error of the clocks was broken."""

    clock: Clock
    leases: Mapping[int, Sequence[Lease]]
    unreliable: Sequence[tuple[int, int]] = ()


Count = Callable[[], Iterable[Reach]]


def verify(
    operations: Sequence[Operation],
    tokens: Sequence[int],
    cycle: Sequence[Step],
    count: Count,
    time: Time | None = None,
) -> None:
    """Raises InvalidEdgeError unless the cycle is closed and each edge of it holds. `operations` are all of the key,
    `tokens` all that it was granted for certain. Without `time` leases may end whenever they like."""
    closed(cycle)
    key = Key(operations, tokens, count, time=time)
    for step in cycle:
        key.check(step)


def closed(cycle: Sequence[Step]) -> None:
    """Raises InvalidEdgeError unless each edge goes on where the one before it ends, and the first where the last
    does."""
    if not cycle or len(cycle) > EDGES_MAX:
        raise InvalidEdgeError(f"a cycle has 1 to {EDGES_MAX} edges, this one has {len(cycle)}")
    _follow(cycle, cycle[0].before)


def _follow(path: Sequence[Step], end: Point) -> None:
    for one, other in pairwise(path):
        if one.after != other.before:
            raise InvalidEdgeError(f"after {words(one.after)} it goes on with {words(other.before)}")
    if path[-1].after != end:
        raise InvalidEdgeError(f"it ends at {words(path[-1].after)}, not at {words(end)}")


def words(point: Point) -> str:
    return f"{point[0]} {point[1]}"


class Key:
    """The edges between moments of one key, and events: of its own, or of all that are `known`. Those that an edge
    rests on are left to `check`, if they may be of other keys."""

    def __init__(
        self,
        operations: Sequence[Operation],
        tokens: Sequence[int],
        count: Count,
        *,
        known: Mapping[int, Operation] | None = None,
        check: Callable[[Step], None] | None = None,
        time: Time | None = None,
    ) -> None:
        self._time = time
        self._check = check or self.check
        self._by_index = known or {operation.invoke.index: operation for operation in operations}
        self._count = count
        self._reaches: dict[Point, Reach] = {}
        self._owner: dict[int | None, Operation] = {}
        unknown: list[int] = []
        for operation in operations:
            if operation.f == "acquire" and operation.outcome == "ok":
                self._owner.setdefault(operation.token, operation)
            elif operation.f == "acquire" and operation.outcome == "info":
                unknown.append(operation.index)
        self._unknown = sorted(unknown)
        self._first: Point = ("enter", tokens[0]) if tokens else NEVER
        self._tokens = set(tokens)
        #: What can end a free interval, by the token that was held before it. Where tokens leave no gaps it is the next
        #: number; and if nobody can have been granted that, the next one that was shown.
        shown = sorted({one.token for one in operations if shows(one) and one.token is not None})
        self._following: set[tuple[int, Point]] = {
            (one, ("enter", other)) for ordered in (tokens, shown) for one, other in pairwise(ordered)
        }
        self._following |= {(one, NEVER) for one in tokens[-1:]}

    def check(self, step: Step) -> None:
        holds = {
            "order": self._order,
            "tokens": self._in_order,
            "effect": self._effect,
            "once": self._once,
            "nobody": self._nobody,
            "leave": self._leave,
            "lease": self._lease,
            "last": self._last,
            "counted": self._counted,
        }.get(step.rule)
        if holds is None:
            raise InvalidEdgeError(f"there is no rule {step.rule!r}")
        if step.since and step.rule not in ("leave", "lease"):
            raise InvalidEdgeError(f"an edge by the rule {step.rule!r} rests on no others")
        if not holds(step):
            raise InvalidEdgeError(
                f"{words(step.before)} need not come before {words(step.after)} by the rule {step.rule!r}"
            )

    def _operation(self, point: Point, what: str) -> Operation:
        operation = self._by_index.get(point[1])
        if operation is None or point[0] != what:
            raise InvalidEdgeError(f"{words(point)} is not the {what} of an operation of the key")
        if what == "end" and operation.end == OPEN:
            raise InvalidEdgeError(f"the operation that begins at {point[1]} has no end that is known")
        return operation

    def _number(self, event: Point) -> int:
        """The place of an event, or of a time, among all others."""
        if event[0] == "time" and self._time is not None:
            return self._time.clock.last(event[1] - 1) + 1
        if event[0] == "end":
            return self._operation(event, "end").end
        return self._operation(event, "invoke").index

    def _order(self, step: Step) -> bool:
        return self._number(step.before) < self._number(step.after)

    def _in_order(self, step: Step) -> bool:
        before, after = self._place(step.before), self._place(step.after)
        return before is not None and after is not None and before < after

    def _place(self, moment: Point) -> tuple[float, bool] | None:
        """What sorts the moments of the key."""
        what, token = moment
        if moment == NEVER:
            return math.inf, False
        return (token, what == "exit") if what in ("enter", "exit") and token in self._tokens else None

    def _effect(self, step: Step) -> bool:
        """The operation is on the one side, the moment that it bounds on the other."""
        before = step.before[0] == "invoke"
        operation = self._operation(step.before, "invoke") if before else self._operation(step.after, "end")
        what, token = step.after if before else step.before
        if not shows(operation) or operation.token != token or what not in ("enter", "exit"):
            return False
        # Whoever shows a token began before that was left, and ended after it was entered.
        return what == ("exit" if before else "enter") or operation.f == ("acquire" if before else "release")

    def _once(self, step: Step) -> bool:
        one, other = self._operation(step.before, "end"), self._operation(step.after, "end")
        twins = (one.f, one.token, one.outcome) == (other.f, other.token, other.outcome)
        return twins and one is not other and one.outcome == "ok" and one.f in ("acquire", "release")

    def _nobody(self, step: Step) -> bool:
        operation, token = self._operation(step.before, "end"), step.after[1]
        owner = self._owner.get(token)
        asked = owner is not None and owner.index < operation.end
        shown = shows(operation) and operation.token == token and step.after[0] == "enter"
        return shown and not asked and not self._available(operation.end)

    def _leave(self, step: Step) -> bool:
        operation = self._operation(step.after, "end")
        entered = None
        if step.since:
            entered = step.since[0].before
            _follow(step.since, ("invoke", step.after[1]))
            for one in step.since:
                self._check(one)
        if not self._next(entered, step.before):
            return False
        return _contradicts(operation, entered) and not (operation.f == "acquire" and self._available(operation.end))

    def _next(self, entered: Point | None, left: Point) -> bool:
        """Whether the state that is entered at the one moment, or at the start, is left at the other."""
        if entered is None:
            return left == self._first
        if entered[0] == "enter":
            return entered[1] in self._tokens and left == ("exit", entered[1])
        return (entered[1], left) in self._following

    def _lease(self, step: Step) -> bool:
        what, token = step.before
        if self._time is None or not step.since or what != "enter" or step.since[0].before != ("exit", token):
            return False
        _follow(step.since, step.since[-1].after)
        for one in step.since:
            self._check(one)
        ended, granted = self._number(step.since[-1].after), self._number(step.after)
        return any(
            lease.granted_by(ended - 1) < granted
            and not any(start <= ended and end >= lease.grant.index for start, end in self._time.unreliable)
            for lease in self._time.leases.get(token, ())
        )

    def _last(self, step: Step) -> bool:
        self._number(step.before)
        return step.after == NEVER

    def _counted(self, step: Step) -> bool:
        first = step.before[0] in ("enter", "exit", "never")
        moment, event = (step.before, step.after) if first else (step.after, step.before)
        self._reaches = self._reaches or {reach.moment: reach for reach in self._count()}
        if any(not reach.latest for reach in self._reaches.values()):
            # Some moment has no place at all, so nothing can be true of the others.
            return True
        reach = self._reaches.get(moment)
        if reach is None:
            raise InvalidEdgeError(f"nothing is known of {words(moment)}")
        at = self._number(event)
        for used, latest in reach.latest.items():
            earliest = max(reach.earliest, self._unknown[used - 1] if used else -1)
            if (latest >= at) if first else (earliest < at):
                return False
        return True

    def _available(self, end: int) -> bool:
        """Whether an acquire of unknown outcome had been invoked by then."""
        return bool(self._unknown) and self._unknown[0] < end


def shows(operation: Operation) -> bool:
    return operation.outcome == "ok" and operation.f in ("acquire", "release", "renew", "inspect")


def observes(operation: Operation) -> bool:
    """Whether it was refused for what it found."""
    found = {"acquire": "held", "release": "not-held", "renew": "not-held"}.get(operation.f)
    return operation.outcome == "fail" and operation.error is not None and operation.error == found


def _contradicts(operation: Operation, entered: Point | None) -> bool:
    """Whether it can't have happened wholly in the state that was entered then: free at the beginning (None) and after
    an exit, else held."""
    held = entered is not None and entered[0] == "enter"
    if operation.f == "inspect":
        return held and operation.outcome == "ok" and operation.token is None
    if not observes(operation):
        return False
    if operation.f == "acquire":
        return not held
    return held and entered is not None and entered[1] == operation.token
