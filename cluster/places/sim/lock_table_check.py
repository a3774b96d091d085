"""Checks that simulated nodes which have applied the same log entries hold the same locks.

Comparing the entries is not enough. If a node loses a lock, for example by restoring a faulty snapshot, their results
differ only once that key is used again.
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
