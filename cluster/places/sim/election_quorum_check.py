"""Checks each election against a global record of all votes.

A leader without a majority causes visible harm only if it has a rival, which is much rarer than the invalid election
itself.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from cluster.node.members import Members
from cluster.node.messages import VoteReply


class Elections:
    """The votes and leaders of each term. `wrong` lists the violations."""

    def __init__(self) -> None:
        self.wrong: list[str] = []
        self._leaders: dict[int, str] = {}
        self._votes: dict[tuple[str, int], set[str]] = {}

    def record_votes(self, node: str, messages: Iterable[tuple[str, Any]]) -> None:
        """Record the votes among a node's outgoing messages, whether or not they arrive."""
        for candidate, message in messages:
            if type(message) is VoteReply and message.granted and not message.pre:
                self._votes.setdefault((candidate, message.term), set()).add(node)

    def leads(self, node: str, term: int, members: Members) -> None:
        first = self._leaders.setdefault(term, node)
        votes = {node, *self._votes.get((node, term), ())}
        if first != node:
            self.wrong.append(f"{first} and {node} both led term {term}")
        elif len(votes) < members.quorum:
            self.wrong.append(f"{node} led term {term} with {len(votes)} of the {members.quorum} votes that it needed")
