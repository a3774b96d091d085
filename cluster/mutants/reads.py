"""Mutants that serve stale or uncommitted reads."""

from __future__ import annotations

from collections.abc import Callable

from cluster.node.core import Core
from cluster.node.leader_requests import Caller, RequestHandler
from cluster.node.protocol import Answer, Refused


class ReadsWithoutQuorum(Core):
    class handler_type(RequestHandler):
        def _read(self, caller: Caller, index: int, answer: Callable[[], Answer]) -> None:
            self._answer(caller, answer())


class ReadsBeforeTermStart(Core):
    """Serves reads on a new leader before its commit index is current."""

    class handler_type(RequestHandler):
        def _read(self, caller: Caller, index: int, answer: Callable[[], Answer]) -> None:
            early = index == self.raft.term_start and self.raft.commit < index
            super()._read(caller, self.raft.commit if early else index, answer)


class HeldFromMemory(Core):
    class handler_type(RequestHandler):
        def _refuse(self, caller: Caller, error: str) -> None:
            if error == "held":
                self._answer(caller, Refused(caller.id, error))
            else:
                super()._refuse(caller, error)


class NotHeldFromProjection(Core):
    """Replies "not-held" once a lock's expiry is in the log, without waiting for that entry to commit."""

    class handler_type(RequestHandler):
        def _refuse(self, caller: Caller, error: str) -> None:
            if error == "not-held":
                self._read(caller, self.raft.commit, lambda: Refused(caller.id, error))
            else:
                super()._refuse(caller, error)
