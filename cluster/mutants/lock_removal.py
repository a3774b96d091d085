"""Mutants that remove the wrong holder's lock, or fail to remove an abandoned one."""

from __future__ import annotations

from cluster.node.core import Core
from cluster.node.leader_requests import RequestHandler
from cluster.node.leases import Due, Leases
from cluster.node.lock_table import LockTable
from cluster.node.log_commands import Expire, Expired, Release, Result


class ReleaseOnAppliedState(Core):
    class handler_type(RequestHandler):
        def _may_release(self, key: str, token: int) -> bool:
            return self.table.holder(key) == token


class ReleaseIgnoresToken(Core):
    class handler_type(RequestHandler):
        def _may_release(self, key: str, token: int) -> bool:
            return self.holder(key) is not None


class ExpireIgnoresToken(Core):
    class leases_type(Leases):
        def end(self, token: int) -> None:
            pass

    class table_type(LockTable):
        def expire(self, command: Expire) -> Result:
            return Expired(existed=self.held.pop(command.key, None) is not None)

    class handler_type(RequestHandler):
        def _expire(self, now: int, due: Due) -> None:
            self._propose(Expire(due.key, due.token))
            self._serve_queue(now, due.key)


class NoGhostCleanUp(Core):
    class handler_type(RequestHandler):
        def _clean_up(self, key: str, token: int, now: int) -> None:
            pass


class CleansUpAnyHolder(Core):
    """Releases the key of an unacknowledged grant without checking who holds it now."""

    class handler_type(RequestHandler):
        def _clean_up(self, key: str, token: int, now: int) -> None:
            self.counters["ghosts"] += 1
            self._propose(Release(key))
            self._serve_queue(now, key)
