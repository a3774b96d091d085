"""Mutants that leave locks behind when leaders change."""

from __future__ import annotations

from cluster.node.core import Core
from cluster.node.leader_requests import RequestHandler


class LeavesOrphans(Core):
    """Never releases an earlier leader's grants that no client was told about."""

    class handler_type(RequestHandler):
        def _take_over_grants(self, now: int) -> None:
            pass

    def _disown(self, now: int) -> None:
        pass

    def _enter_term(self, term: int, now: int) -> None:
        for client in self.sessions.clients.values():
            for asked in client.asked.values():
                asked.unsure, asked.result = True, None
        super()._enter_term(term, now)
