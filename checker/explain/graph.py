"""The precedence graph of a few operations, and the shortest cycle in it: why they can't all be true.

Nodes are the moments at which a token's interval is entered and left, and the two ends of each operation; an edge says
that one comes before the other, and why:

* an operation begins before it ends, and ends before each that begins later;
* tokens are held in their order: `enter 5`, `exit 5`, `enter 7`, ...;
* `acquire ok 5` puts `enter 5` between its ends, `release 5` `exit 5` between its own; who saw 5 held ended after
  `enter 5` and began before `exit 5`;
* an observation forces an exit: once a state that it contradicts was entered before it began, that state must be left
  before it ends. Such an edge rests on the path that shows the first; a cycle through it is one together with that.

Every edge is strict, so any cycle is a contradiction. Operations of unknown outcome never bound anything and so have no
part in it, except that acquires among them may explain why somebody saw the lock held, or who was granted a token: an
edge that says otherwise is drawn only if none of them had begun by then. So there may be no cycle, where one has to
count how many of them there are, and what they must have been used up for. Then the cycle goes through the moment that
the sweep found no place for, with an edge that is *counted*: in whichever way the acquires of unknown outcome are used,
this moment comes before that event. Who verifies such an edge counts as well, and finds all other edges in the history
(`checker.cycles`).

Graphs of whole histories would take far too long: this is for the window that a finding cites.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from itertools import combinations, pairwise, permutations, product
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from checker.lock.facts import Duplicate
from checker.lock.sweep import Refusal
from checker.lock.timed import NEVER_BEFORE, Timed
from checker.operations import OPEN, Operation
from checker.timeline import NANOSECONDS

if TYPE_CHECKING:
    import networkx as nx

#: Tokens between those that are cited, beyond which no graph is drawn.
TOKENS_MAX = 50

#: Operations of a cycle that anybody would want to read.
OPERATIONS_MAX = 8

#: Adds an edge: before, after, because, and the operations that it rests on.
Add = Callable[..., None]


class Node(NamedTuple):
    """`what` is "enter" or "exit" of a token, "invoke" or "end" of the operation that begins at an event, or a "time"
    in nanoseconds."""

    what: str
    of: int

    def words(self) -> str:
        if self.of == OPEN:
            return "a grant after all that were shown"
        if self.what == "time":
            return f"{self.of / NANOSECONDS:.9g} s"
        return f"{self.what} {self.of}" if self.what in ("enter", "exit") else f"{self.what} of [{self.of}]"

    def plain(self) -> list[str | int]:
        return ["never", 0] if self == NEVER else [self.what, self.of]


#: What would have to end the last free interval.
NEVER = Node("exit", OPEN)


class Edge(msgspec.Struct, frozen=True):
    """`before` comes before `after`: `because` says why, in words, and `operations` are those that it rests on. `rule`
    is that of `checker.cycles` which makes it true; `since` are the edges from the moment at which a state was entered
    to the beginning of the observation that it contradicts."""

    before: Node
    after: Node
    because: str
    operations: tuple[int, ...]
    rule: str
    since: tuple[Edge, ...] = ()

    def to_dict(self) -> dict[str, Any]:
        return {
            "before": self.before.words(),
            "after": self.after.words(),
            "because": self.because,
            "operations": list(self.operations),
            "step": self.step(),
        }

    def step(self) -> dict[str, Any]:
        """What there is to verify."""
        plain = {"before": self.before.plain(), "after": self.after.plain(), "rule": self.rule}
        return {**plain, "since": [edge.step() for edge in self.since]} if self.since else plain


class Window(msgspec.Struct, frozen=True):
    """Operations of one key, in the order of their invokes; `tokens`, all that are shown between the smallest and the
    largest of theirs; whether none is smaller (`starts`) or larger (`ends`); and the invokes of all acquires of the key
    of unknown outcome. `owned` are tokens that an ok acquire got. `timed`: the leases, if they are to be kept."""

    operations: Sequence[Operation]
    tokens: Sequence[int]
    starts: bool
    ends: bool
    unknown: Sequence[int]
    owned: frozenset[int]
    timed: Timed | None = None


def window_of(refusal: Refusal, operations: Sequence[Operation], timed: Timed | None = None) -> Window:
    """What a refusal says about the surroundings of the operations that it cites."""
    tokens = [evidence.token for evidence in refusal.token_evidence]
    named = [operation.token for operation in operations if operation.token is not None]
    first, last = bisect_left(tokens, min(named, default=0)), bisect_right(tokens, max(named, default=0))
    if not named:
        first, last = 0, len(tokens)
    starts, ends = refusal.starts and first == 0, refusal.ends and last == len(tokens)
    ordered = sorted(operations, key=lambda operation: operation.index)
    return Window(ordered, tokens[first:last], starts, ends, refusal.unknown.invokes, refusal.owned, timed)


def build(windows: Sequence[Window]) -> nx.DiGraph[Node]:
    """The graph. Several windows are of as many keys whose tokens have one order;
    then it does not matter which of their tokens are in the graph, and an edge says at once what several would."""
    import networkx as nx  # slow to load

    graph: nx.DiGraph[Node] = nx.DiGraph()

    def add(before: Node, after: Node, because: str, *rests_on: int, rule: str, since: Sequence[Edge] = ()) -> None:
        if not graph.has_edge(before, after):
            operations = tuple(sorted(set(rests_on)))
            graph.add_edge(before, after, edge=Edge(before, after, because, operations, rule, tuple(since)))

    known = [operation for window in windows for operation in window.operations if operation.outcome != "info"]
    for operation in known:
        index = operation.invoke.index
        add(Node("invoke", index), Node("end", index), "it began before it ended", index, rule="order")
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
                "it is held before it ends" if before.of == after.of else f"{before.of} is smaller than {after.of}"
            )
            add(before, after, because, rule="tokens")
    for here, there in permutations(windows, 2):
        for token, larger in product(here.tokens, there.tokens):
            if token < larger:
                because = f"{token} is smaller than {larger}, and tokens grow over all keys"
                add(Node("enter", token), Node("enter", larger), because, rule="grants")
    for operation in known:
        _bound(operation, add)
    for window in windows:
        _own(window, add)
    while any(_force(graph, window, add) or _last(graph, window, add) for window in windows):
        pass
    if NEVER in graph:
        # Nothing follows, so what must be left never is.
        for before in list(graph[NEVER]):
            rests_on = graph[NEVER][before]["edge"].operations
            add(before, NEVER, "no token that was shown comes later", *rests_on, rule="last")
    return graph


def _moments(window: Window) -> list[Node]:
    return [Node(what, token) for token in window.tokens for what in ("enter", "exit")]


def _own(window: Window, add: Add) -> None:
    """A token that was shown before anybody can have been granted it."""
    known = [operation for operation in window.operations if operation.outcome != "info"]
    owned = {o.token for o in known if o.f == "acquire" and o.outcome == "ok"}
    for operation in known:
        if not shows(operation) or operation.token is None or operation.token in owned:
            continue
        if operation.token in window.owned or (window.unknown and window.unknown[0] < operation.end):
            continue
        index = operation.invoke.index
        because = f"nobody who can have been granted {operation.token} had asked before [{index}] ended"
        add(Node("end", index), Node("enter", operation.token), because, index, rule="nobody")


def shows(operation: Operation) -> bool:
    return operation.outcome == "ok" and operation.f in ("acquire", "release", "renew", "inspect")


def _bound(operation: Operation, add: Add) -> None:
    """What an operation says of the moments of the token that it shows."""
    token, index = operation.token, operation.invoke.index
    if not shows(operation) or token is None:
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
    """Add forced exits until there are no more; whether there were any. The end of the history is the exit of the last
    free interval."""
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
                because = f"[{operation.invoke.index}] {_saw(operation)}, so it had to change"
                add(left, end, because, *rests_on, rule="leave", since=since)
                changed = True
        found = found or changed
    return found


def _last(graph: nx.DiGraph[Node], window: Window, add: Add) -> bool:
    """Add when each grant was made at the latest, as its lease was not over when it had ended; whether any was found to
    be earlier."""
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
        because = f"{token} had ended before {end.words()}, and its lease had to be over"
        add(enter, time, because, lease.grant.invoke.index, *_operations(since), rule="lease", since=since)
        for node, other in numbers.items():
            if timed.clock.start(time.of) < other:
                add(time, node, f"{node.words()} came after {time.words()}", node.of, rule="order")
        found = True
    return found


def _refutes(operation: Operation) -> Callable[[Node | None], bool] | None:
    """Which intervals, by the moment that enters them (None: the first, free one), an operation can't be within."""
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
    return "saw the lock held" if operation.f == "acquire" else f"saw that {operation.token} did not hold the lock"


def _paths(graph: nx.DiGraph[Node], start: Node) -> dict[Node, list[Node]]:
    """Return a shortest path to each node that is reachable from `start`."""
    import networkx as nx

    return nx.single_source_shortest_path(graph, start) if start in graph else {start: [start]}


def _edges(graph: nx.DiGraph[Node], path: Sequence[Node]) -> tuple[Edge, ...]:
    return tuple(graph[before][after]["edge"] for before, after in pairwise(path))


def _operations(edges: Sequence[Edge]) -> set[int]:
    return {operation for edge in edges for operation in edge.operations}


def shortest_cycle(graph: nx.DiGraph[Node]) -> list[Edge]:
    """The cycle that rests on the fewest operations, and of these the one with the fewest edges; none: empty."""
    paths = {node: _paths(graph, node) for node in graph}
    cycles = (
        list(_edges(graph, [start, *paths[second][start]]))
        for start, second in sorted(graph.edges)
        if second != start and start in paths[second]
    )
    return min(cycles, key=_size, default=[])


def _size(cycle: Sequence[Edge]) -> tuple[int, int]:
    return len(_operations(cycle)), len(cycle)


def cycle_of(reason: Duplicate | Refusal, operations: Sequence[Operation], timed: Timed | None = None) -> list[Edge]:
    """Why these operations of one key can't all be true, as a cycle; or not if its leases last."""
    if isinstance(reason, Duplicate):
        return _twins(reason.first, reason.second)
    window = window_of(reason, operations, timed)
    cycle = shortest_cycle(build([window])) if len(window.tokens) <= TOKENS_MAX else []
    return cycle if cycle and len(_operations(cycle)) <= OPERATIONS_MAX else _counted(reason)


def _counted(refusal: Refusal) -> list[Edge]:
    """The cycle through the moment that has no place, in whichever way acquires of unknown outcome are used."""
    token_evidence, number = refusal.token_evidence, refusal.moment // 2
    whichever = in_whichever_way(len(refusal.unknown.invokes))
    if number == len(token_evidence):
        forced_by = refusal.candidates[-1].forced_by
        assert forced_by is not None
        end, index = Node("end", forced_by.invoke.index), forced_by.invoke.index
        must = Edge(NEVER, end, f"[{index}] {_saw(forced_by)}: {whichever}, none is left", (index,), "counted")
        return [must, Edge(end, NEVER, "no token that was shown comes later", (index,), "last")]
    moment = Node("exit" if refusal.moment % 2 else "enter", token_evidence[number].token)
    lower = refusal.not_before.by
    late_enough = any(reach.latest >= refusal.not_before.gap for reach in refusal.candidates)
    if isinstance(lower, Operation) and refusal.candidates and not late_enough:
        begin, index = Node("invoke", lower.invoke.index), lower.invoke.index
        bounded = Node("enter" if lower.f == "acquire" else "exit", lower.token or 0)
        done = {"acquire": "asked for", "release": "released"}.get(lower.f, "saw")
        cycle = [Edge(begin, bounded, f"[{index}] {done} {lower.token}", (index,), "effect")]
        if bounded != moment:
            cycle.append(Edge(bounded, moment, "tokens are held in their order", (), "tokens"))
        before = f"{whichever}, it comes before [{index}] began"
        return [*cycle, Edge(moment, begin, before, (index,), "counted")]
    # Where tokens leave no gaps, it may be one that nobody saw.
    shown = next(evidence.first_shown for evidence in token_evidence[number:] if evidence.first_shown is not None)
    end, index, token = Node("end", shown.invoke.index), shown.invoke.index, shown.token or 0
    later = Node("enter", token)
    path = [] if later == moment else [Edge(moment, later, "tokens are held in their order", (), "tokens")]
    return [
        *path,
        Edge(later, end, f"[{index}] shows {token}", (index,), "effect"),
        Edge(end, moment, f"{whichever}, nobody is left who can have been granted it by then", (index,), "counted"),
    ]


def in_whichever_way(count: int, of_key: str = "") -> str:
    """What a counted edge holds for; `count` acquires have an unknown outcome."""
    if count > 1:
        return f"in whichever way the {count} acquires of unknown outcome{of_key} are used"
    return f"whatever became of the acquire of unknown outcome{of_key}" if count else "with all that happened before"


def _twins(one: Operation, other: Operation) -> list[Edge]:
    """Tokens grow, and a token is released once: each of the two would have to come before the other."""
    first, second = Node("end", one.invoke.index), Node("end", other.invoke.index)
    done = "granted" if one.f == "acquire" else "released"
    because = f"{one.token} was {done} by both, and once only"
    rests_on = (one.invoke.index, other.invoke.index)
    return [Edge(first, second, because, rests_on, "once"), Edge(second, first, because, rests_on, "once")]
