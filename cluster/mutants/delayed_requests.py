"""Mutants that serve stale, delayed requests."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.node.core import Core
from cluster.node.leader_requests import RequestHandler
from cluster.node.protocol import Forward, LockRequest
from cluster.node.request_origins import Session


class ServesEarlierTerms(Core):
    """Serves requests sent in an earlier term, which the sender has since reported as failed."""

    def _on_forward(self, now: int, sender: str, forward: Forward) -> None:
        super()._on_forward(now, sender, replace(forward, term=self._handler_term))


class ForgetsNumbers(Core):
    """Forgets all sessions' request ids when one node restarts, so late duplicates are served again."""

    class handler_type(RequestHandler):
        def request(self, now: int, session: Session, request: LockRequest) -> None:
            if self._incarnations.get(session.node, session.incarnation) != session.incarnation:
                self._last_request.clear()
            super().request(now, session, request)
