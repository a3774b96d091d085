"""Detects when a node that a fault spares leads: a new leader, or the old one if the fault hit other nodes."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence

from checker.faults.traits import Effect, traits
from nemesis.injector import Fault
from nemesis.partition_shapes import majority


class LeaderReplacement:
    def __init__(self, nodes: Sequence[str]) -> None:
        self._nodes = nodes
        #: The latest node that was seen to lead.
        self.leader: str | None = None
        #: How often a leader was replaced, elected again or restarted. A probe may not show a second term.
        self.elections = 0
        self._checks: list[Callable[[], None]] = []

    def see(self, leader: str) -> None:
        self.elections += self.leader is not None
        self.leader = leader
        for check in self._checks:
            check()

    @contextlib.contextmanager
    def awaited(self, fault: Fault, before: str | None, replaced: Callable[[], object]) -> Iterator[None]:
        """Within the context, call `replaced` whenever the leader is not the one that `fault` has hit.

        `before` led when the fault began. If that is unknown, the first leader that is seen is taken for it.
        """

        def check() -> None:
            nonlocal before
            before = before or self.leader
            if self.leader is not None and (self.leader != before or self.spares(fault, self.leader)):
                replaced()

        self.elections += traits(fault.kind).effect is Effect.RESTARTS and before in fault.targets
        self._checks.append(check)
        try:
            check()
            yield
        finally:
            self._checks.remove(check)

    def spares(self, fault: Fault, node: str) -> bool:
        """Return whether the node is no target or, in a fault of links, has intact links with a majority."""
        if "cuts" not in fault.detail:
            return node not in fault.targets
        lost = {end for link in fault.detail["cuts"] if node in link for end in link if end != node}
        return sum(one not in lost for one in self._nodes) >= majority(len(self._nodes))
