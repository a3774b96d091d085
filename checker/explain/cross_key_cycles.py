"""Builds the precedence cycle that explains why the operations of several keys fit no common token order.

The graph has the edges used for a single key, plus one rule: a larger token was granted later, whatever its key. Edges
of the kind `counted` come from counting the acquires of unknown outcome. They hold whichever of those acquires
succeeded, even if the grants of all other keys start and end as late as possible. If the search had to try several
cases across keys, each case fails for its own reason and there is no single cycle; see
`checker.lock.cross_grant_constraints.Split`.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Mapping, Sequence

from checker.explain import linearizability_cycles
from checker.explain.linearizability_cycles import NEVER, Edge, Node, Window
from checker.lock.cross_grant_constraints import AcquireShortage, Violation
from checker.lock.operation_index import OperationIndex
from checker.lock.sweep import Refusal
from checker.operations import Operation

#: No graph is built for more tokens than this, because each has an edge to every larger one.
TOKENS_MAX = 16


def cycle_of(
    joint: Violation,
    keys: Mapping[str, Sequence[Operation]],
    cited: Sequence[Operation],
    tokens: Sequence[int],
    *,
    by_bounds: bool,
) -> list[Edge]:
    """Return a cycle that explains why `keys` fit no common token order; empty if there is none.

    `cited` lists the operations that the explanation cites, in the order of its argument. `tokens` identifies the
    grants involved. Set `by_bounds` if only two operations are cited: the first sets an upper bound on a grant's start
    or end, and the second a conflicting lower bound.
    """
    reason = joint.reason
    assert not isinstance(reason, AcquireShortage)
    if not isinstance(reason, Refusal):
        return _shared(reason.first, reason.second)
    paths = _Paths(joint.key, keys)
    if by_bounds:
        return paths.between(_moment(reason), cited[0], cited[1])
    windows = _windows(joint, keys, cited, tokens)
    cycle = linearizability_cycles.shortest_cycle(linearizability_cycles.build(windows)) if windows else []
    return cycle or (paths.counted(reason) if joint.cases == 1 else [])


def missing_tokens_cycle(reason: AcquireShortage, keys: Mapping[str, Sequence[Operation]]) -> list[Edge]:
    """Return the cycle for a gap in consecutive tokens that too few acquires of unknown outcome can explain."""
    shown = reason.shown_by
    token = shown.token or 0
    granted = Node("enter", token)
    by = next(one for operations in keys.values() for one in operations if one.end == reason.latest + 1)
    end, index = Node("end", by.index), by.index
    if by is shown:
        until = Edge(granted, end, f"[{index}] shows {token}", (index,), "effect")
    else:
        until = Edge(granted, end, f"token {token} was granted before [{index}] ended", (shown.index, index), "counted")
    because = (
        f"{reason.needed} tokens up to {token} have no successful acquire, and only {reason.available} acquires of "
        f"unknown outcome had begun when [{index}] ended"
    )
    return [until, Edge(end, granted, because, (index,), "gaps")]


def _shared(one: Operation, other: Operation) -> list[Edge]:
    first, second = Node("end", one.index), Node("end", other.index)
    because = f"both operations show token {one.token}, but a token belongs to only one key"
    rests_on = (one.index, other.index)
    return [Edge(first, second, because, rests_on, "once"), Edge(second, first, because, rests_on, "once")]


def _moment(refusal: Refusal) -> Node:
    number = refusal.moment // 2
    if number == len(refusal.token_evidence):
        return NEVER
    return Node("exit" if refusal.moment % 2 else "enter", refusal.token_evidence[number].token)


def _windows(
    joint: Violation, keys: Mapping[str, Sequence[Operation]], cited: Sequence[Operation], tokens: Sequence[int]
) -> list[Window]:
    """Return an excerpt of each key involved: its `cited` operations and the tokens around them.

    Return an empty list if the excerpts would hold more than TOKENS_MAX tokens in all.
    """
    named = {*tokens, *(operation.token for operation in cited if operation.token is not None)}
    facts = {key: OperationIndex.of(operations) for key, operations in keys.items()}
    shown = {key: [evidence.token for evidence in of_key.token_evidence] for key, of_key in facts.items()}
    concerned = {joint.key, *(operation.key for operation in cited)}
    concerned |= {key for key, of_key in shown.items() if not named.isdisjoint(of_key)}
    windows = []
    for key in sorted(concerned):
        of_key = shown[key]
        first = max(0, bisect_left(of_key, min(named, default=0)) - 1)
        last = min(len(of_key), bisect_right(of_key, max(named, default=0)) + 1)
        owned = frozenset(evidence.token for evidence in facts[key].token_evidence if evidence.grant is not None)
        own = sorted((one for one in cited if one.key == key), key=lambda operation: operation.index)
        unknown = [operation.index for operation in facts[key].unknown]
        windows.append(Window(own, of_key[first:last], first == 0, last == len(of_key), unknown, owned))
    return windows if sum(len(window.tokens) for window in windows) <= TOKENS_MAX else []


class _Paths:
    """Builds paths in the precedence graph, from the start or end of one grant to that of a later grant.

    `key` is the key on which the violation was found, and `keys` maps every key to its operations.
    """

    def __init__(self, key: str, keys: Mapping[str, Sequence[Operation]]) -> None:
        self._key = key
        self._keys = keys

    def between(self, moment: Node, upper: Operation, lower: Operation) -> list[Edge]:
        """Return the cycle that shows why `moment`, a grant's start or end, has no valid time.

        It must precede the completion of the operation `upper` and follow the invocation of `lower`. But `upper`
        completed before `lower` was invoked.
        """
        low, high = _bounded(lower, last=True), _bounded(upper, last=False)
        end, begin = Node("end", upper.index), Node("invoke", lower.index)
        done = f"[{upper.index}] released {high.of}" if high.what == "exit" else f"[{upper.index}] showed {high.of}"
        before = f"[{upper.index}] had ended when [{lower.index}] began"
        return [
            *self._path(low, lower.key, moment, self._key),
            *self._path(moment, self._key, high, upper.key),
            Edge(high, end, f"{done} by then", (upper.index,), "effect"),
            Edge(end, begin, before, (upper.index, lower.index), "order"),
            _after(lower, low),
        ]

    def counted(self, refusal: Refusal) -> list[Edge]:
        """Return the cycle for a contradiction that holds however the acquires of unknown outcome are assigned."""
        moment = _moment(refusal)
        whichever = linearizability_cycles.unknown_outcomes_clause(
            len(refusal.unknown.invokes), f" of key {self._key!r}"
        )
        if moment == NEVER:
            forced_by = refusal.candidates[-1].forced_by
            assert forced_by is not None
            end, index = Node("end", forced_by.index), forced_by.index
            must = f"[{index}] saw the lock held: {whichever}, no acquire is left to hold it"
            nothing = "no later token was observed"
            return [
                Edge(moment, end, must, (index,), "counted"),
                Edge(end, moment, nothing, (index,), "last"),
            ]
        lower = refusal.not_before.by
        if isinstance(lower, Operation):
            low = _bounded(lower, last=True)
            before = f"{whichever}, this happened before [{lower.index}] began"
            return [
                _after(lower, low),
                *self._path(low, lower.key, moment, self._key),
                Edge(moment, Node("invoke", lower.index), before, (lower.index,), "counted"),
            ]
        # All paths to the moment share one bound: the end of the operation that limits it.
        limit = refusal.limits[refusal.moment].gap + 1
        upper = next(one for operations in self._keys.values() for one in operations if one.end == limit)
        end, index = Node("end", upper.index), upper.index
        late = f"{whichever}, no remaining acquire can have received the token by then"
        return [
            Edge(moment, end, f"{whichever}, this happened before [{index}] ended", (index,), "counted"),
            Edge(end, moment, late, (index,), "counted"),
        ]

    def _path(self, start: Node, of_start: str, goal: Node, of_goal: str) -> list[Edge]:
        """Return the edges from the node `start`, of key `of_start`, to the later node `goal`, of key `of_goal`."""
        if start == goal:
            return []
        if of_start == of_goal:
            return [Edge(start, goal, "tokens hold the lock in increasing order", (), "tokens")]
        path: list[Edge] = []
        if start.what == "exit":
            shown = (
                one.token
                for one in self._keys[of_start]
                if linearizability_cycles.shows_token(one) and one.token is not None
            )
            following = Node("enter", min(token for token in shown if token > start.of))
            path, start = self._path(start, of_start, following, of_start), following
        granted = Node("enter", goal.of)
        because = f"token {start.of} is smaller than {goal.of}, and tokens increase across all keys"
        path.append(Edge(start, granted, because, (), "grants"))
        return path + self._path(granted, of_goal, goal, of_goal)


def _bounded(operation: Operation, *, last: bool) -> Node:
    """Return the graph node (a grant's start or end) whose time is constrained by the operation's result.

    With `last`, return the last node that cannot precede the operation's invocation. Otherwise return the first node
    that cannot follow its completion.
    """
    assert operation.token is not None
    leaves = operation.f != "acquire" if last else operation.f == "release"
    return Node("exit" if leaves else "enter", operation.token)


def _after(operation: Operation, moment: Node) -> Edge:
    index = operation.index
    done = {"acquire": "asked for", "release": "released"}.get(operation.f, "saw")
    return Edge(Node("invoke", index), moment, f"[{index}] {done} {moment.of}", (index,), "effect")
