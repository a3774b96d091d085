"""Pure functions that return the links to cut for each partition shape.

`nemesis.spec.SHAPES` gives the number of nodes that each shape needs.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence

from cluster.places.base import Link

Cuts = frozenset[Link]


def majority(count: int) -> int:
    """Return the size of the smallest majority of `count` nodes."""
    return count // 2 + 1


def minority(count: int) -> int:
    """Return how many of `count` nodes can fail while a majority remains."""
    return (count - 1) // 2


def build(shape: str, nodes: Sequence[str], around: Sequence[str], draws: random.Random) -> Cuts:
    """Return the cuts for `shape`, built around the resolved target nodes."""
    match shape:
        case "one" | "isolated-leader":
            return isolate(nodes, around)
        case "majority-minority":
            return isolate(nodes, fill(nodes, around, minority(len(nodes)), draws))
        case "majorities-ring":
            return majorities_ring(draws.sample(nodes, len(nodes)))
        case "bridge":
            others = [node for node in nodes if node not in around]
            return bridge(around[0], draws.sample(others, len(others)))
        case "one-way":
            return one_way(nodes, around[0], outward=draws.random() < 0.5)
    raise ValueError(f"no shape {shape!r}")


def isolate(nodes: Sequence[str], group: Sequence[str]) -> Cuts:
    """Cut all links between `group` and the other nodes."""
    return _between(group, [node for node in nodes if node not in group])


def fill(nodes: Sequence[str], group: Sequence[str], size: int, draws: random.Random) -> Sequence[str]:
    """Return `group`, extended with random nodes to `size`."""
    others = [node for node in nodes if node not in group]
    return [*group, *draws.sample(others, max(0, size - len(group)))]


def majorities_ring(ring: Sequence[str]) -> Cuts:
    """Connect each node only to enough neighbours on either side of the ring to form a majority. No two nodes see the
    same majority."""
    count = len(ring)
    reach = majority(count) // 2
    return frozenset(
        Link(source, target)
        for i, source in enumerate(ring)
        for j, target in enumerate(ring)
        if min((i - j) % count, (j - i) % count) > reach
    )


def bridge(middle: str, others: Sequence[str]) -> Cuts:
    """Split `others` into two disconnected halves that can both reach `middle`."""
    assert middle not in others
    half = len(others) // 2
    return _between(others[:half], others[half:])


def one_way(nodes: Sequence[str], node: str, *, outward: bool) -> Cuts:
    """Cut the node's outgoing links if `outward`, otherwise its incoming links."""
    cuts = [Link(node, other) for other in nodes if other != node]
    return frozenset(cuts if outward else [link.reverse for link in cuts])


def _between(left: Iterable[str], right: Sequence[str]) -> Cuts:
    there = [Link(source, target) for source in left for target in right]
    return frozenset([*there, *(link.reverse for link in there)])
