"""Numbers the leaders of a service that reports no terms.

A term begins when a node starts to claim leadership. A deposed leader that has not noticed yet keeps its older term,
and so loses to its successor.
"""

from __future__ import annotations


class TermCounter:
    def __init__(self, first: int = 1) -> None:
        self.latest = first - 1
        #: The term of each node whose latest answer was that it leads.
        self._claims: dict[str, int] = {}
        self._silent: set[str] = set()

    def silent(self, node: str) -> None:
        self._silent.add(node)

    def answered(self, node: str, *, leads: bool) -> int:
        """Record a node's answer, and return its term; 0 for a follower."""
        self._silent.discard(node)
        if not leads:
            self._claims.pop(node, None)
        elif node not in self._claims or not self._latest_is_claimed():
            self._claims[node] = self.latest = self.latest + 1
        return self._claims.get(node, 0)

    def _latest_is_claimed(self) -> bool:
        """Return whether the newest leader still claims to lead. If not, an older claim has outlasted it."""
        return self.latest in (term for other, term in self._claims.items() if other not in self._silent)
