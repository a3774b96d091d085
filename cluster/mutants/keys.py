"""Mutants that confuse distinct keys."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.node.core import Core
from cluster.node.protocol import LockRequest

#: Imitates the width of a database column.
KEY_LENGTH_MAX = 64


class KeysCutShort(Core):
    """Truncates keys, so that those with a long common prefix collide."""

    def request(self, now: int, number: int, request: LockRequest) -> None:
        if hasattr(request, "key"):
            request = replace(request, key=request.key[:KEY_LENGTH_MAX])
        super().request(now, number, request)


class KeysWithoutCase(Core):
    """Compares keys like a case-insensitive database."""

    def request(self, now: int, number: int, request: LockRequest) -> None:
        if hasattr(request, "key"):
            request = replace(request, key=request.key.casefold())
        super().request(now, number, request)
