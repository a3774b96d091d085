"""How a program makes a call: from which thread, on which object, and how the call is interrupted."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol, runtime_checkable

from cluster.systems.base import LockClient, Outcome

#: The fields of an operation's value that describe its usage. The driver receives them unchanged.
FIELDS = ("thread", "child", "instance", "reuse", "keeps", "raises", "drops", "cancel_ms", "slow_files_ms")
#: The step that forks inside a critical section. It is not an operation on the lock.
FORK = "fork"
#: The step that leaves lock objects to the garbage collector. With a grant, it counts as a release of unknown outcome.
DROP = "drop"


@runtime_checkable
class SupportsUsage(Protocol):
    def using(self, **usage: Any) -> LockClient:
        """Apply `usage` to the next call, and return this client."""

    async def fork(self, key: str, token: int) -> Outcome:
        """Fork the client's process. The child releases the lock that its parent holds, and exits."""

    async def drop(self, key: str) -> Outcome:
        """Discard the lock objects of the client's earlier calls, except those that hold a grant."""


def from_value(value: Mapping[str, Any] | None) -> dict[str, Any]:
    return {name: value[name] for name in FIELDS if name in value} if value else {}
