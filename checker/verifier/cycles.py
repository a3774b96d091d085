"""Verifies, edge by edge, a cycle that shows that operations of one key contradict each other.

The graph has two kinds of node. A *moment* is the start ("enter") or the end ("exit") of a grant. An *event* is the
invoke or completion of an operation, or a fixed time. Each edge states that one node precedes the next. No edge is
trusted: it names the rule that justifies it, and the operations that the rule requires are looked up in the history.

- `order`: an event, or a time in nanoseconds, precedes another.
- `tokens`: tokens are held in order, and each is entered before it is exited.
- `effect`: an operation that acquired, released or saw a token bounds that token's moments.
- `once`: two operations cannot both have happened, so each would have to end before the other.
- `nobody`: an operation showed a token before any acquire that can have received it was invoked.
- `leave`: an operation's result contradicts a state of the lock. If the state began before the operation's invoke (the
  edges in `since` prove that), it must end before the operation's completion.
- `lease`: a grant that ended before some event (the edges in `since` prove that) began at least a lease earlier,
  allowing for the declared clock error.
- `last`: the history shows no grant after the last token, so the lock then stays free beyond every other node.
- `counted`: however the unknown acquires are assigned, a moment precedes or follows an event. This is recounted from
  the start of the history (`checker.verifier.reference_sweep`).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

from checker.history import OPEN, Operation
from checker.verifier.time_model import Clock, Lease

#: A moment ("enter" or "exit" with a token, or "never"), an event ("invoke" or "end" with an invoke position), or a
#: time.
Point = tuple[str, int]

NEVER: Point = ("never", 0)

#: The most edges that a cycle may have.
EDGES_MAX = 100


class InvalidEdgeError(Exception):
    """An edge of a proof does not hold. The message says which, and why."""


class Step(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True, frozen=True):
    before: Point
    after: Point
    rule: str
    since: tuple[Step, ...] = ()


class PositionBounds(NamedTuple):
    """The range of history positions at which `moment`, the start or end of a grant, can lie.

    The range depends on how many acquires of unknown outcome are assumed to have been granted so far. `latest` maps
    each such count to the last possible position; it is empty if no position is possible. The first possible position
    is `earliest`, or the invoke of the last of those acquires if that is later.
    """

    moment: Point
    earliest: int
    latest: Mapping[int, int]


class Time(NamedTuple):
    """The data needed to verify a key's `lease` edges.

    `clock` maps events and times to one numeric scale. `leases` has the leases of each token. `unreliable` lists the
    ranges on that scale in which clocks were off by more than the declared error.
    """

    clock: Clock
    leases: Mapping[int, Sequence[Lease]]
    unreliable: Sequence[tuple[int, int]] = ()


Count = Callable[[], Iterable[PositionBounds]]


def verify(
    operations: Sequence[Operation],
    tokens: Sequence[int],
    cycle: Sequence[Step],
    count: Count,
    time: Time | None = None,
) -> None:
    """Raise InvalidEdgeError unless the cycle is closed and every edge holds.

    `operations` are all operations on the key. `tokens` are the tokens that were certainly granted. `time` has the
    lease constraints; without it, a lease may end at any moment.
    """
    require_closed(cycle)
    key = Key(operations, tokens, count, time=time)
    for step in cycle:
        key.check(step)


def require_closed(cycle: Sequence[Step]) -> None:
    """Raise InvalidEdgeError unless each edge starts where the previous one ends, and the first where the last ends."""
    if not cycle or len(cycle) > EDGES_MAX:
        raise InvalidEdgeError(f"a cycle must have 1 to {EDGES_MAX} edges; this one has {len(cycle)}")
    _follow(cycle, cycle[0].before)


def _follow(path: Sequence[Step], end: Point) -> None:
    for one, other in pairwise(path):
        if one.after != other.before:
            raise InvalidEdgeError(
                f"an edge ends at {describe_point(one.after)}, but the next starts at {describe_point(other.before)}"
            )
    if path[-1].after != end:
        raise InvalidEdgeError(
            f"a path of the proof ends at {describe_point(path[-1].after)}, not at {describe_point(end)}"
        )


def describe_point(point: Point) -> str:
    return f"{point[0]} {point[1]}"


class Key:
    """Verifies the edges of a proof that concern one key.

    An edge may cite the key's `operations`, or those in `known` (by invoke position) if it is given. The callback
    `check` verifies the edges that support another edge (`Step.since`), which may concern other keys.
    """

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
        self._reaches: dict[Point, PositionBounds] = {}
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
        #: The moments that can end the free interval after each token. With dense tokens that is the grant of the next
        #: number or, if no acquire can have received it, of the next shown token.
        shown = sorted({one.token for one in operations if shows_token(one) and one.token is not None})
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
            raise InvalidEdgeError(f"an edge cites the unknown rule {step.rule!r}")
        if step.since and step.rule not in ("leave", "lease"):
            raise InvalidEdgeError(f"an edge by the rule {step.rule!r} cannot have supporting edges")
        if not holds(step):
            raise InvalidEdgeError(
                f"{describe_point(step.before)} need not come before {describe_point(step.after)} "
                f"by the rule {step.rule!r}"
            )

    def _operation(self, point: Point, what: str) -> Operation:
        operation = self._by_index.get(point[1])
        if operation is None or point[0] != what:
            raise InvalidEdgeError(f"{describe_point(point)} is not the {what} of an operation of the key")
        if what == "end" and operation.end == OPEN:
            raise InvalidEdgeError(f"the operation that begins at {point[1]} has no known end")
        return operation

    def _number(self, event: Point) -> int:
        """Return the sort key of a graph node that is an event or a time."""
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
        """Return the sort key of a start or end of one of this key's grants; None for any other node."""
        what, token = moment
        if moment == NEVER:
            return math.inf, False
        return (token, what == "exit") if what in ("enter", "exit") and token in self._tokens else None

    def _effect(self, step: Step) -> bool:
        """Return whether an `effect` edge is justified: its operation really bounds that grant's start or end."""
        before = step.before[0] == "invoke"
        operation = self._operation(step.before, "invoke") if before else self._operation(step.after, "end")
        what, token = step.after if before else step.before
        if not shows_token(operation) or operation.token != token or what not in ("enter", "exit"):
            return False
        # An operation that shows a token began before its exit, and ended after its entry.
        return what == ("exit" if before else "enter") or operation.f == ("acquire" if before else "release")

    def _once(self, step: Step) -> bool:
        one, other = self._operation(step.before, "end"), self._operation(step.after, "end")
        twins = (one.f, one.token, one.outcome) == (other.f, other.token, other.outcome)
        return twins and one is not other and one.outcome == "ok" and one.f in ("acquire", "release")

    def _nobody(self, step: Step) -> bool:
        operation, token = self._operation(step.before, "end"), step.after[1]
        owner = self._owner.get(token)
        asked = owner is not None and owner.index < operation.end
        shown = shows_token(operation) and operation.token == token and step.after[0] == "enter"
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
        """Return whether the state change `left` directly follows the state change `entered`.

        A state change is the start or end of a grant. `entered` is None for the start of the history.
        """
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
            # Some moment cannot be placed at all, so any statement about the others holds vacuously.
            return True
        reach = self._reaches.get(moment)
        if reach is None:
            raise InvalidEdgeError(f"the history has no evidence about {describe_point(moment)}")
        at = self._number(event)
        for used, latest in reach.latest.items():
            earliest = max(reach.earliest, self._unknown[used - 1] if used else -1)
            if (latest >= at) if first else (earliest < at):
                return False
        return True

    def _available(self, end: int) -> bool:
        """Return whether an acquire of unknown outcome was invoked before the history position `end`."""
        return bool(self._unknown) and self._unknown[0] < end


def shows_token(operation: Operation) -> bool:
    return operation.outcome == "ok" and operation.f in ("acquire", "release", "renew", "inspect")


def observes(operation: Operation) -> bool:
    """Return whether the operation failed because of the lock's state."""
    found = {"acquire": "held", "release": "not-held", "renew": "not-held"}.get(operation.f)
    return operation.outcome == "fail" and operation.error is not None and operation.error == found


def _contradicts(operation: Operation, entered: Point | None) -> bool:
    """Return whether the operation's result is impossible if the lock stays in one state throughout the operation.

    `entered` gives the state: held after an "enter" moment, and free after an "exit" moment or if it is None.
    """
    held = entered is not None and entered[0] == "enter"
    if operation.f == "inspect":
        return held and operation.outcome == "ok" and operation.token is None
    if not observes(operation):
        return False
    if operation.f == "acquire":
        return not held
    return held and entered is not None and entered[1] == operation.token
