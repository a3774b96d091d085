"""Mutants that are wrong about who belongs to the cluster."""

from __future__ import annotations

from typing import Any

from cluster.node.commands import Configure
from cluster.node.core import Core
from cluster.node.members import Members
from cluster.node.protocol import Done
from cluster.node.raft import Raft
from cluster.node.raftlog import Entry
from cluster.node.requests import Caller, RequestHandler


class OverlappingChanges(Core):
    """Two nodes can be removed at once, and the majorities before and after have nobody in common."""

    class raft_type(Raft):
        def propose_members(self, members: Members) -> Entry | None:
            if self.commit < self.term_start:
                return None
            entry = self.propose(Configure(members))
            self._follow_members()
            return entry


class ChangesTooEarly(Core):
    """A new leader changes the members before it has committed an entry of its own. An earlier leader may have begun
    another change, of which this one doesn't know, and the two majorities have nobody in common."""

    class raft_type(Raft):
        def propose_members(self, members: Members) -> Entry | None:
            self.term_start, begun = 0, self.term_start
            entry = super().propose_members(members)
            self.term_start = begun
            return entry


class DoneBeforeCommit(Core):
    """Who is told that a node is no member any more may wipe it, while others still count on what it has: here on
    whoever bears its name."""

    class raft_type(Raft):
        def __init__(self, *parts: Any, **named: Any) -> None:
            super().__init__(*parts, **named)
            self.instance_id = 0

    class handler_type(RequestHandler):
        def _change(self, caller: Caller, node: str, members: Members, *, gone: bool) -> None:
            super()._change(caller, node, members, gone=gone)
            if gone and any(change.caller == caller for change in self._changes):
                self._answer(caller, Done(caller.id))
