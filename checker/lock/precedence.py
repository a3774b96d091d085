"""The precedence graph of a history's grants. A violation of token order or mutual exclusion is a cycle in it.

Each grant has a `grant` node, the unknown instant at which it took effect, and a `release` node, the unknown instant at
which it ended by release or expiry. `time` nodes are known instants. An edge means "happened before", by one of these
rules:

real-time    Each time precedes the next. A grant lies between its request and the first reply that shows it.
token-order  A grant precedes the grant with the next token. Grants with equal tokens precede each other.
held         A release follows its grant, and follows the time until which the lock was certainly held.
handover     A release precedes the next grant of its key.

Only neighbours are linked, and paths supply the rest of each order, so n grants need O(n) edges. As in Jepsen's Elle,
strongly connected components locate the violations and a shortest cycle explains each.

Tokens say which grant is next. Without them the order of replies does, among grants that were still held when their
reply arrived: such a grant cannot have ended before an earlier reply.

Every edge holds for a correct lock, so every cycle is a violation. The converse is true of token order. For mutual
exclusion it is true only if `is_exact`: a waiter's lease starts when its predecessor's ends, and a plain graph cannot
add up durations. The sweeps in `checker.lock` decide those cases.

networkx is imported on first use, because it loads more slowly than the rest of the checker.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import TYPE_CHECKING

from checker.lock.token_order_exclusion import NEVER, START, Hold, Moment, Overlap
from checker.operations import Operation

if TYPE_CHECKING:
    import networkx as nx

REAL_TIME, TOKEN_ORDER, HELD, HANDOVER = "real-time", "token-order", "held", "handover"

#: The operations of one key, and its holds (which refer to them by position) in the order in which they were granted.
Succession = tuple[Sequence[Operation], Sequence[Hold]]


def build(token_groups: Iterable[Sequence[Operation]] = (), successions: Iterable[Succession] = ()) -> nx.DiGraph[str]:
    """Return the graph. Each token group holds successful acquires whose tokens come from one sequence."""
    builder = _Builder()
    for grants in token_groups:
        builder.add_token_order(grants)
    for operations, holds in successions:
        builder.add_handovers(operations, holds)
    return builder.finish()


def reply_order(holds: Iterable[Hold]) -> list[Hold]:
    """Return the grants whose order follows from the times of their replies alone, in that order."""
    return sorted((hold for hold in holds if _held_until(hold) >= hold.shown), key=lambda hold: hold.shown)


def is_exact(holds: Sequence[Hold]) -> bool:
    """Return whether no lease can expire before the last grant, so that the graph finds every overlap."""
    last = max((hold.shown for hold in holds), default=START)
    return all(min(hold.given_up, last) <= _held_until(hold) for hold in holds)


def token_violations(grants: Sequence[Operation]) -> Iterator[tuple[Operation, Operation]]:
    """Yield each pair of grants (earlier, later) in which the later grant's token is not larger.

    Each later grant is yielded once, in the order of `grants`.
    """
    import networkx as nx

    graph = build(token_groups=[grants])
    cyclic = _cyclic_nodes(graph)
    suspects = {node: grant for grant in grants if (node := _grant_node(grant)) in cyclic}
    # Token order leads from a grant to every larger token, so a real-time path back from one closes a cycle.
    real_time = _restricted(graph, cyclic, REAL_TIME)
    largest_before: dict[str, Operation] = {}
    for node in nx.topological_sort(real_time):
        known = [of[before] for before in real_time.pred[node] for of in (suspects, largest_before) if before in of]
        if known:
            largest_before[node] = max(known, key=lambda grant: (token_of(grant), -grant.end))
    owners: dict[int, Operation] = {}
    for node, grant in suspects.items():
        if (owner := owners.setdefault(token_of(grant), grant)) is not grant:
            yield owner, grant
        elif token_of(largest_before.get(node, grant)) > token_of(grant):
            yield largest_before[node], grant


def overlaps(operations: Sequence[Operation], holds: Sequence[Hold]) -> list[Overlap]:
    """Return the pairs of holds that definitely overlap. `holds` must be in grant order.

    Each hold is paired with the nearest later grant that took effect while it was certainly still held.
    """
    if len(holds) < 2:
        return []
    import networkx as nx

    graph = build(successions=[(operations, holds)])
    cyclic = _cyclic_nodes(graph)
    suspects = {_grant_node(_source(operations, hold)): hold for hold in holds} if cyclic else {}
    handovers = _restricted(graph, cyclic, HELD, HANDOVER)
    found: dict[int, Overlap] = {}
    for hold in suspects.values():
        release, until = _release_node(_source(operations, hold)), _held_until(hold)
        if release not in cyclic:
            continue
        for later in (suspects[node] for node in nx.dfs_preorder_nodes(handovers, release) if node in suspects):
            closes_cycle = later.shown <= until
            if closes_cycle and (later.proof not in found or found[later.proof].until < until):
                found[later.proof] = Overlap(hold, later, hold.asked, until)
            if closes_cycle or later.asked > until:
                break
    return list(found.values())


def shortest_cycle(graph: nx.DiGraph[str]) -> list[dict[str, str]]:
    """Return the edges of a shortest cycle; empty if there is none.

    This enumerates all cycles, so use it only on the small graph of one violation.
    """
    import networkx as nx

    rotations = (cycle[at:] + cycle[:at] for cycle in nx.simple_cycles(graph) for at in range(len(cycle)))
    nodes: list[str] = min(rotations, key=lambda cycle: (len(cycle), cycle), default=[])
    return [
        {"before": before, "after": after, "rule": graph.edges[before, after]["rule"]}
        for before, after in pairwise(nodes + nodes[:1])
    ]


def token_of(grant: Operation) -> int:
    assert grant.token is not None
    return grant.token


class _Builder:
    """Builds the precedence graph: collects edges, then chains the time nodes that they mention in order.

    Attributes are scalars, as GraphML requires.
    """

    def __init__(self) -> None:
        import networkx as nx

        self._graph: nx.DiGraph[str] = nx.DiGraph()
        self._times: dict[Moment, str] = {}

    def add_token_order(self, grants: Sequence[Operation]) -> None:
        for grant in grants:
            assert grant.completion is not None
            self._grant(grant, (grant.invoke.time, grant.index), (grant.completion.time, grant.end))
        ordered = sorted(grants, key=token_of)
        self._graph.add_edges_from(pairwise(map(_grant_node, ordered)), rule=TOKEN_ORDER)
        for _, equal in groupby(reversed(ordered), key=token_of):
            self._graph.add_edges_from(pairwise(map(_grant_node, equal)), rule=TOKEN_ORDER)

    def add_handovers(self, operations: Sequence[Operation], holds: Sequence[Hold]) -> None:
        release = None
        for hold in holds:
            source = _source(operations, hold)
            grant = self._grant(source, hold.asked, hold.shown)
            if release is not None:
                self._graph.add_edge(release, grant, rule=HANDOVER)
            release = _release_node(source)
            self._graph.add_node(release, **{**self._graph.nodes[grant], "kind": "release"})
            self._graph.add_edge(grant, release, rule=HELD)
            self._graph.add_edge(self._time(_held_until(hold)), release, rule=HELD)

    def finish(self) -> nx.DiGraph[str]:
        self._graph.add_edges_from(pairwise(self._times[moment] for moment in sorted(self._times)), rule=REAL_TIME)
        return self._graph

    def _grant(self, source: Operation, asked: Moment, shown: Moment) -> str:
        node = _grant_node(source)
        token = {} if source.token is None else {"token": source.token}
        self._graph.add_node(node, kind="grant", key=source.key, process=source.process, index=source.index, **token)
        self._graph.add_edge(self._time(asked), node, rule=REAL_TIME)
        self._graph.add_edge(node, self._time(shown), rule=REAL_TIME)
        return node

    def _time(self, moment: Moment) -> str:
        if moment not in self._times:
            time_ns, position = moment
            name = f"time {time_ns}" if position < 0 else f"time {time_ns} event {position}"
            self._times[moment] = {START: "start", NEVER: "never"}.get(moment, name)
            self._graph.add_node(self._times[moment], kind="time", time_ns=time_ns)
        return self._times[moment]


def _cyclic_nodes(graph: nx.DiGraph[str]) -> set[str]:
    import networkx as nx

    return {node for component in nx.strongly_connected_components(graph) if len(component) > 1 for node in component}


def _restricted(graph: nx.DiGraph[str], nodes: set[str], *rules: str) -> nx.DiGraph[str]:
    """Return the subgraph of the edges among `nodes` that are justified by one of `rules`."""
    import networkx as nx

    return nx.DiGraph(
        [
            (one, other)
            for one in nodes
            for other, edge in graph[one].items()
            if edge["rule"] in rules and other in nodes
        ]
    )


def _held_until(hold: Hold) -> Moment:
    return hold.over(hold.asked)


def _source(operations: Sequence[Operation], hold: Hold) -> Operation:
    """Return the hold's acquire or, if that is unknown, the operation that first showed its token."""
    return operations[hold.grant if hold.grant >= 0 else hold.proof]


def _grant_node(source: Operation) -> str:
    return f"grant {source.index}"


def _release_node(source: Operation) -> str:
    return f"release {source.index}"
