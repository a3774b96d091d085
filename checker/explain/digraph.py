"""A small directed graph and its shortest ways. Loading networkx for them would double the time of a short check."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Generic, TypeVar

N = TypeVar("N", bound=Hashable)
E = TypeVar("E")


class Digraph(Generic[N, E]):
    def __init__(self) -> None:
        #: Of each node its successors, with the edges to them.
        self.after: dict[N, dict[N, E]] = {}

    def add(self, before: N, after: N, edge: E) -> None:
        self.after.setdefault(before, {})[after] = edge
        self.after.setdefault(after, {})

    def has_edge(self, before: N, after: N) -> bool:
        return after in self.after.get(before, ())

    def ways(self, start: N) -> dict[N, tuple[E, ...]]:
        """To each node that can be reached, `start` included, the edges of a shortest way."""
        found: dict[N, tuple[E, ...]] = {start: ()}
        queue = [start]
        for node in queue:
            for successor, edge in self.after.get(node, {}).items():
                if successor not in found:
                    found[successor] = (*found[node], edge)
                    queue.append(successor)
        return found
