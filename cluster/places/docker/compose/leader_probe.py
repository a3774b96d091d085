"""Finds the leader among a user's containers with their `leader:` probe, which asks each node whether it leads.

Unless its pattern has a group named `term`, the probe reports no terms, so they are counted.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from cluster.container_spec import Probe
from cluster.places.docker.compose.probe_runner import Execute, ProbeRunner
from cluster.systems.base import Address, NodeStatus, NodeUnreachable, System
from cluster.systems.counted_terms import TermCounter

#: Starting a process in a container is expensive, so a command's answer is reused for this long.
COMMAND_FRESH_S = 1.0


def by_node(answers: Mapping[str, str]) -> str:
    """Describe what a probe did on each node, naming the nodes with equal answers together."""
    nodes: dict[str, list[str]] = {}
    for node, answer in sorted(answers.items()):
        nodes.setdefault(answer, []).append(node)
    return "; ".join(f"on {', '.join(names)} it {answer}" for answer, names in nodes.items())


class LeaderTracker:
    def __init__(self, probe: Probe, system: System, execute: Execute) -> None:
        self.probe = probe
        self._runner = ProbeRunner(probe, system, execute, COMMAND_FRESH_S)
        self._terms = TermCounter()
        #: The latest answer of each node, for a probe that finds no leader.
        self._answers: dict[str, str] = {}

    async def status(self, node: str, address: Address, timeout: float) -> NodeStatus:
        """Probe the node, over HTTP at `address` or with the command. Raises NodeUnreachable."""
        try:
            found, description = await self._runner.ask(node, address, timeout)
        except NodeUnreachable:
            self._terms.silent(node)
            self._answers.setdefault(node, "got no answer")
            raise
        self._answers[node] = description
        if found is not None and re.fullmatch("[0-9]{1,18}", term := found.groupdict().get("term") or ""):
            self._terms.latest = max(self._terms.latest, int(term), 1)
            return NodeStatus(node, 0, int(term), True, None)
        leads = found is not None
        return NodeStatus(node, 0, self._terms.answered(node, leads=leads), leads, None, term_is_counted=True)

    def problem(self) -> str | None:
        """Describe a probe that was used but never found a leader, which suggests a mistake in it; else None."""
        if self._terms.latest or not self._answers:
            return None
        return f"the `leader` probe never found a leader: {by_node(self._answers)}"

    def close(self) -> None:
        self._runner.close()
