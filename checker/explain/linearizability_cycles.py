"""Explains a linearizability violation as a shortest cycle in the precedence graph of a few operations.

The nodes are the start (`enter`) and end (`exit`) of each token's grant, and the start and end of each operation. An
edge means "comes before", for one of these reasons:

* An operation begins before it ends, and ends before every operation that begins later.
* Tokens are held in order: `enter 5`, `exit 5`, `enter 7`, ...
* `acquire ok 5` contains `enter 5`, and `release 5` contains `exit 5`. An operation that saw 5 held ended after `enter
  5` and began before `exit 5`.
* If the lock was in some state before an operation began, and the operation's result contradicts that state, the state
  ended before the operation did. The path that proves when the state began becomes part of the explanation.

Every edge is strict, so any cycle is a contradiction. Operations of unknown outcome have no nodes. But an acquire of
unknown outcome may explain why the lock was seen held, or who was granted a token. An edge that rules out such an
explanation is therefore added only if no such acquire had begun by then.

As a result there may be no cycle when the violation is that there are too few such acquires. A *counted* edge is then
added for the grant start or end that `checker.lock.sweep` could not place. It states that this start or end precedes a
given event, whichever of those acquires succeeded. The verifier (`checker.verifier.cycles`) repeats the count for such
an edge, and finds all other edges in the history.

This graph would be far too slow for a whole history. It covers only the window that a finding cites.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from itertools import combinations, pairwise, permutations, product
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from checker.lock.lease_constraints import NEVER_BEFORE, TimedOperations
from checker.lock.operation_index import Duplicate
from checker.lock.sweep import Refusal
from checker.operations import OPEN, Operation
from checker.timeline import NANOSECONDS

if TYPE_CHECKING:
    import networkx as nx

#: No graph is built if the cited operations span more tokens than this.
TOKENS_MAX = 50

#: The most operations that a readable cycle can have.
OPERATIONS_MAX = 8

#: Adds an edge, given its two nodes, its reason and the operations that it depends on.
Add = Callable[..., None]


class Node(NamedTuple):
    """A point in time in the precedence graph.

    It is the start ("enter") or end ("exit") of the grant of token `of`, the "invoke" or "end" of the operation invoked
    at position `of`, or the "time" `of` in nanoseconds.
    """

    what: str
    of: int

    def describe(self) -> str:
        if self.of == OPEN:
            return "a grant after the last observed one"
        if self.what == "time":
            return f"{self.of / NANOSECONDS:.9g} s"
        return f"{self.what} {self.of}" if self.what in ("enter", "exit") else f"{self.what} of [{self.of}]"

    def plain(self) -> list[str | int]:
        return ["never", 0] if self == NEVER else [self.what, self.of]


#: The exit of the last free interval, which never happens.
NEVER = Node("exit", OPEN)


class Edge(msgspec.Struct, frozen=True):
    """An edge of the precedence graph: `before` happened before `after`.

    `because` gives the reason as text, and `operations` are those that it depends on. `rule` names the rule of
    `checker.verifier.cycles` that justifies it. `since` is the path from the entry into a state to the invoke of the
    observation that contradicts that state.
    """

    before: Node
    after: Node
    because: str
    operations: tuple[int, ...]
    rule: str
    since: tuple[Edge, ...] = ()

    def to_dict(self) -> dict[str, Any]:
        return {
            "before": self.before.describe(),
            "after": self.after.describe(),
            "because": self.because,
            "operations": list(self.operations),
            "step": self.step(),
        }

    def step(self) -> dict[str, Any]:
        """Return the edge as a step of a certificate."""
        plain = {"before": self.before.plain(), "after": self.after.plain(), "rule": self.rule}
        return {**plain, "since": [edge.step() for edge in self.since]} if self.since else plain


class Window(msgspec.Struct, frozen=True):
    """The few operations on one key that a violation involves, in invocation order, with their context.

    `tokens` lists the key's observed tokens within the range that these operations mention. `starts` means that the key
    has no smaller token, and `ends` that it has no larger one. `unknown` has the invoke positions of all the key's
    acquires of unknown outcome. `owned` has the tokens that successful acquires returned. `timed` has the leases, if
    they must be honoured.
    """

    operations: Sequence[Operation]
    tokens: Sequence[int]
    starts: bool
    ends: bool
    unknown: Sequence[int]
    owned: frozenset[int]
    timed: TimedOperations | None = None


def window_of(refusal: Refusal, operations: Sequence[Operation], timed: TimedOperations | None = None) -> Window:
    """Return the `Window` of these `operations`, adding the key's nearby tokens and its acquires of unknown outcome."""
    tokens = [evidence.token for evidence in refusal.token_evidence]
    named = [operation.token for operation in operations if operation.token is not None]
    first, last = bisect_left(tokens, min(named, default=0)), bisect_right(tokens, max(named, default=0))
    if not named:
        first, last = 0, len(tokens)
    starts, ends = refusal.starts and first == 0, refusal.ends and last == len(tokens)
    ordered = sorted(operations, key=lambda operation: operation.index)
    return Window(ordered, tokens[first:last], starts, ends, refusal.unknown.invokes, refusal.owned, timed)


def build(windows: Sequence[Window]) -> nx.DiGraph[Node]:
    """Return the precedence graph of the operations in `windows`, which has one window per key.

    Pass several windows only if tokens increase across their keys. Such a graph may omit tokens, so each start or end
    of a grant then gets a direct edge to every later one.
    """
    import networkx as nx  # slow to load

    graph: nx.DiGraph[Node] = nx.DiGraph()

    def add(before: Node, after: Node, because: str, *rests_on: int, rule: str, since: Sequence[Edge] = ()) -> None:
        if not graph.has_edge(before, after):
            operations = tuple(sorted(set(rests_on)))
            graph.add_edge(before, after, edge=Edge(before, after, because, operations, rule, tuple(since)))

    known = [operation for window in windows for operation in window.operations if operation.outcome != "info"]
    for operation in known:
        index = operation.invoke.index
        add(Node("invoke", index), Node("end", index), "an operation begins before it ends", index, rule="order")
    for one in known:
        for other in known:
            if one.end < other.index:
                add(
                    Node("end", one.invoke.index),
                    Node("invoke", other.invoke.index),
                    f"[{one.invoke.index}] had ended when [{other.invoke.index}] began",
                    one.invoke.index,
                    other.invoke.index,
                    rule="order",
                )
    together = len(windows) > 1
    for window in windows:
        moments = _moments(window)
        for before, after in combinations(moments, 2) if together else pairwise(moments):
            because = (
                "a grant starts before it ends"
                if before.of == after.of
                else f"token {before.of} is smaller than {after.of}"
            )
            add(before, after, because, rule="tokens")
    for here, there in permutations(windows, 2):
        for token, larger in product(here.tokens, there.tokens):
            if token < larger:
                because = f"token {token} is smaller than {larger}, and tokens increase across all keys"
                add(Node("enter", token), Node("enter", larger), because, rule="grants")
    for operation in known:
        _bound(operation, add)
    for window in windows:
        _own(window, add)
    while any(_force(graph, window, add) or _last(graph, window, add) for window in windows):
        pass
    if NEVER in graph:
        # No later token exists, so a forced exit from the last interval never happens.
        for before in list(graph[NEVER]):
            rests_on = graph[NEVER][before]["edge"].operations
            add(before, NEVER, "no later token was observed", *rests_on, rule="last")
    return graph


def _moments(window: Window) -> list[Node]:
    return [Node(what, token) for token in window.tokens for what in ("enter", "exit")]


def _own(window: Window, add: Add) -> None:
    """Add an edge for each token that a client saw before any acquire that can have received it was invoked."""
    known = [operation for operation in window.operations if operation.outcome != "info"]
    owned = {o.token for o in known if o.f == "acquire" and o.outcome == "ok"}
    for operation in known:
        if not shows_token(operation) or operation.token is None or operation.token in owned:
            continue
        if operation.token in window.owned or (window.unknown and window.unknown[0] < operation.end):
            continue
        index = operation.invoke.index
        because = f"no acquire that can have received token {operation.token} had begun before [{index}] ended"
        add(Node("end", index), Node("enter", operation.token), because, index, rule="nobody")


def shows_token(operation: Operation) -> bool:
    return operation.outcome == "ok" and operation.f in ("acquire", "release", "renew", "inspect")


def _bound(operation: Operation, add: Add) -> None:
    """Add the edges between an operation and the start and end of the grant that it acquired, released or saw."""
    token, index = operation.token, operation.invoke.index
    if not shows_token(operation) or token is None:
        return
    begin, end = Node("invoke", index), Node("end", index)
    enter, left = Node("enter", token), Node("exit", token)
    if operation.f == "acquire":
        add(begin, enter, f"[{index}] asked for {token}", index, rule="effect")
        add(enter, end, f"[{index}] was granted {token}", index, rule="effect")
    elif operation.f == "release":
        add(begin, left, f"[{index}] released {token}", index, rule="effect")
        add(left, end, f"[{index}] had released {token}", index, rule="effect")
    else:
        add(enter, end, f"[{index}] saw {token} held", index, rule="effect")
        add(begin, left, f"[{index}] saw {token} held", index, rule="effect")


def _force(graph: nx.DiGraph[Node], window: Window, add: Add) -> bool:
    """Add an edge from the end of a lock state to the end of each later operation whose result contradicts that state.

    Repeat until no edge is new, and return whether any was added. The free period after the last grant ends at NEVER.
    """
    moments = _moments(window)
    intervals: list[tuple[Node | None, Node]] = list(pairwise(moments))
    if window.starts:
        intervals.insert(0, (None, moments[0] if moments else NEVER))
    if window.ends and moments:
        intervals.append((moments[-1], NEVER))
    watching = [(one, _refutes(one)) for one in window.operations if one.outcome != "info"]
    found = False
    changed = True
    while changed:
        changed = False
        for operation, refutes in watching:
            next_entry = bool(window.unknown) and window.unknown[0] < operation.end
            if refutes is None or (next_entry and operation.f == "acquire"):
                continue
            begin, end = Node("invoke", operation.invoke.index), Node("end", operation.invoke.index)
            for entered, left in intervals:
                if not refutes(entered) or graph.has_edge(left, end):
                    continue
                path = [] if entered is None else _paths(graph, entered).get(begin)
                if path is None:
                    continue
                since = _edges(graph, path)
                rests_on = {operation.invoke.index} | _operations(since)
                because = f"[{operation.invoke.index}] {_saw(operation)}, so the lock's state had changed by its end"
                add(left, end, because, *rests_on, rule="leave", since=since)
                changed = True
        found = found or changed
    return found


def _last(graph: nx.DiGraph[Node], window: Window, add: Add) -> bool:
    """Add edges stating that each grant started at least one lease before it ended. Return whether any was added."""
    timed = window.timed
    if timed is None:
        return False
    numbers = {Node("invoke", one.invoke.index): one.index for one in window.operations}
    numbers |= {Node("end", one.invoke.index): one.end for one in window.operations if one.end < OPEN}
    found = False
    for token, lease in timed.leases.items():
        enter, left = Node("enter", token), Node("exit", token)
        paths = _paths(graph, left)
        after = paths.keys() - {left}
        known = [
            (timed.clock.start(node.of) if node.what == "time" else numbers.get(node, OPEN), node) for node in after
        ]
        number, end = min(known, default=(OPEN, left))
        latest = timed.latest_enter(token, number - 1) if number < OPEN else OPEN
        if latest >= OPEN:
            continue
        time = Node("time", 0 if latest == NEVER_BEFORE else timed.clock.time(latest) + 1)
        if any(other.what == "time" and other.of <= time.of for other in graph.adj.get(enter, ())):
            continue
        since = _edges(graph, paths[end])
        because = f"token {token} had ended before {end.describe()}, and its lease must have expired"
        add(enter, time, because, lease.grant.invoke.index, *_operations(since), rule="lease", since=since)
        for node, other in numbers.items():
            if timed.clock.start(time.of) < other:
                add(time, node, f"{node.describe()} came after {time.describe()}", node.of, rule="order")
        found = True
    return found


def _refutes(operation: Operation) -> Callable[[Node | None], bool] | None:
    """Return a predicate for the lock states that contradict the operation's result; None if no state does.

    The predicate takes the node at which the state begins, or None for the initial, free state.
    """
    if operation.outcome == "ok":
        if operation.f == "inspect" and operation.token is None:
            return lambda entered: entered is not None and entered.what == "enter"
        return None
    if operation.f == "acquire" and operation.error == "held":
        return lambda entered: entered is None or entered.what == "exit"
    if operation.f in ("release", "renew") and operation.error == "not-held":
        return lambda entered: entered == Node("enter", operation.token or 0)
    return None


def _saw(operation: Operation) -> str:
    if operation.f == "inspect":
        return "saw the lock free"
    return (
        "saw the lock held" if operation.f == "acquire" else f"saw that token {operation.token} did not hold the lock"
    )


def _paths(graph: nx.DiGraph[Node], start: Node) -> dict[Node, list[Node]]:
    """Return a shortest path to each node that is reachable from `start`."""
    import networkx as nx

    return nx.single_source_shortest_path(graph, start) if start in graph else {start: [start]}


def _edges(graph: nx.DiGraph[Node], path: Sequence[Node]) -> tuple[Edge, ...]:
    return tuple(graph[before][after]["edge"] for before, after in pairwise(path))


def _operations(edges: Sequence[Edge]) -> set[int]:
    return {operation for edge in edges for operation in edge.operations}


def shortest_cycle(graph: nx.DiGraph[Node]) -> list[Edge]:
    """Return the cycle with the fewest operations, and then the fewest edges; empty if there is none."""
    paths = {node: _paths(graph, node) for node in graph}
    cycles = (
        list(_edges(graph, [start, *paths[second][start]]))
        for start, second in sorted(graph.edges)
        if second != start and start in paths[second]
    )
    return min(cycles, key=_size, default=[])


def _size(cycle: Sequence[Edge]) -> tuple[int, int]:
    return len(_operations(cycle)), len(cycle)


def cycle_of(
    reason: Duplicate | Refusal, operations: Sequence[Operation], timed: TimedOperations | None = None
) -> list[Edge]:
    """Return a precedence cycle that shows why these operations of one key are not linearizable.

    With `timed`, the cycle may also rely on no grant ending before its lease.
    """
    if isinstance(reason, Duplicate):
        return _duplicate_token_cycle(reason.first, reason.second)
    window = window_of(reason, operations, timed)
    cycle = shortest_cycle(build([window])) if len(window.tokens) <= TOKENS_MAX else []
    return cycle if cycle and len(_operations(cycle)) <= OPERATIONS_MAX else _counted(reason)


def _counted(refusal: Refusal) -> list[Edge]:
    """Return the cycle for a grant start or end that fits nowhere, however the unknown acquires are assigned."""
    token_evidence, number = refusal.token_evidence, refusal.moment // 2
    whichever = unknown_outcomes_clause(len(refusal.unknown.invokes))
    if number == len(token_evidence):
        forced_by = refusal.candidates[-1].forced_by
        assert forced_by is not None
        end, index = Node("end", forced_by.invoke.index), forced_by.invoke.index
        must = Edge(
            NEVER, end, f"[{index}] {_saw(forced_by)}: {whichever}, no acquire is left to hold it", (index,), "counted"
        )
        return [must, Edge(end, NEVER, "no later token was observed", (index,), "last")]
    moment = Node("exit" if refusal.moment % 2 else "enter", token_evidence[number].token)
    lower = refusal.not_before.by
    late_enough = any(reach.latest >= refusal.not_before.gap for reach in refusal.candidates)
    if isinstance(lower, Operation) and refusal.candidates and not late_enough:
        begin, index = Node("invoke", lower.invoke.index), lower.invoke.index
        bounded = Node("enter" if lower.f == "acquire" else "exit", lower.token or 0)
        done = {"acquire": "asked for", "release": "released"}.get(lower.f, "saw")
        cycle = [Edge(begin, bounded, f"[{index}] {done} {lower.token}", (index,), "effect")]
        if bounded != moment:
            cycle.append(Edge(bounded, moment, "tokens hold the lock in increasing order", (), "tokens"))
        before = f"{whichever}, this happened before [{index}] began"
        return [*cycle, Edge(moment, begin, before, (index,), "counted")]
    # With consecutive tokens, the moment may belong to a token that no operation showed.
    shown = next(evidence.first_shown for evidence in token_evidence[number:] if evidence.first_shown is not None)
    end, index, token = Node("end", shown.invoke.index), shown.invoke.index, shown.token or 0
    later = Node("enter", token)
    path = [] if later == moment else [Edge(moment, later, "tokens hold the lock in increasing order", (), "tokens")]
    return [
        *path,
        Edge(later, end, f"[{index}] shows {token}", (index,), "effect"),
        Edge(
            end, moment, f"{whichever}, no remaining acquire can have received the token by then", (index,), "counted"
        ),
    ]


def unknown_outcomes_clause(count: int, of_key: str = "") -> str:
    """Return a phrase saying that an edge holds whatever became of `count` acquires of unknown outcome."""
    if count > 1:
        return f"however the {count} acquires of unknown outcome{of_key} are assigned"
    return f"whatever became of the acquire of unknown outcome{of_key}" if count else "given the earlier operations"


def _duplicate_token_cycle(one: Operation, other: Operation) -> list[Edge]:
    """Return the cycle for a token that was granted or released twice: each operation would have to precede the
    other."""
    first, second = Node("end", one.invoke.index), Node("end", other.invoke.index)
    done = "acquired" if one.f == "acquire" else "released"
    because = f"both {done} token {one.token}, which can happen only once"
    rests_on = (one.invoke.index, other.invoke.index)
    return [Edge(first, second, because, rests_on, "once"), Edge(second, first, because, rests_on, "once")]
