"""Mutants that mishandle membership changes."""

from __future__ import annotations

from typing import Any

from cluster.node.core import Core
from cluster.node.leader_requests import Caller, RequestHandler
from cluster.node.log_commands import Configure
from cluster.node.members import Members
from cluster.node.protocol import Done
from cluster.node.raft import Raft
from cluster.node.raftlog import Entry


class OverlappingChanges(Core):
    """Allows two removals at once, so the old and new majorities may not overlap."""

    class raft_type(Raft):
        def propose_members(self, members: Members) -> Entry | None:
            if self.commit < self.term_start:
                return None
            entry = self.propose(Configure(members))
            self._follow_members()
            return entry


class ChangesTooEarly(Core):
    """Changes the membership before committing an entry of its own term. An earlier leader may have started a different
    change, and the two majorities may not overlap."""

    class raft_type(Raft):
        def propose_members(self, members: Members) -> Entry | None:
            self.term_start, begun = 0, self.term_start
            entry = super().propose_members(members)
            self.term_start = begun
            return entry


class DoneBeforeCommit(Core):
    """Reports a removal before it commits, and ignores instance ids. The operator may then wipe a node that the others
    still count on."""

    class raft_type(Raft):
        def __init__(self, *parts: Any, **named: Any) -> None:
            super().__init__(*parts, **named)
            self.instance_id = 0

    class handler_type(RequestHandler):
        def _change(self, caller: Caller, node: str, members: Members, *, gone: bool) -> None:
            super()._change(caller, node, members, gone=gone)
            if gone and any(change.caller == caller for change in self._changes):
                self._answer(caller, Done(caller.id))
