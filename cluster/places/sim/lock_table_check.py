"""Compares the nodes' lock tables.

The applied entries do not reveal a lock that a node lost in another way, such as through a snapshot, until that key is
used again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.node.core import Core


def differences(cores: Iterable[Core]) -> Iterator[str]:
    """Yield a description of each difference between the lock tables of nodes that have the same applied index."""
    firsts: dict[int, Core] = {}
    for core in cores:
        first = firsts.setdefault(core.applied, core)
        if differing := first.table.held.items() ^ core.table.held.items():
            key = min(key for key, _ in differing)
            yield f"after entry {core.applied}, {first.id} and {core.id} hold different locks, such as {key!r}"
