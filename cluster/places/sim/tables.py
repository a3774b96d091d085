"""The nodes' lock tables side by side.

What nodes applied tells nothing of a lock that one of them has lost some other way, as in a snapshot, until somebody
asks that node for that very key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.node.core import Core


def differences(cores: Iterable[Core]) -> Iterator[str]:
    """In words, between those that have applied equally many entries."""
    firsts: dict[int, Core] = {}
    for core in cores:
        first = firsts.setdefault(core.applied, core)
        if differing := first.table.held.items() ^ core.table.held.items():
            key = min(key for key, _ in differing)
            yield f"after entry {core.applied}, {first.id} and {core.id} hold different locks, such as {key!r}"
