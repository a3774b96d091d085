"""An ordinary adapter for lockd's client library."""

from __future__ import annotations

from typing import Any

from cluster.node.client import Client, connect

TIMEOUT_S = 3


class NotGrantedError(Exception):
    """No grant reached the client. Its node releases an unacknowledged grant, but cannot once it has died."""


class UnknownOutcomeError(Exception):
    pass


class Lockd:
    compose = "compose.yaml"
    packages = ("installed",)
    promises = {"tokens": "all-keys"}  # noqa: RUF012
    certain = (NotGrantedError,)

    def __init__(self, server: Any) -> None:
        self.address = server.host, server.port
        self.client: Client | None = None

    async def connected(self) -> Client:
        if self.client is None or not self.client.connected:
            self.client = await connect(*self.address, timeout_s=TIMEOUT_S)
        return self.client

    async def acquire(self, key: str, lease_s: float, wait_s: float) -> tuple[str, int] | None:
        client = await self.connected()
        reply = await client.acquire(key, round(lease_s * 1000), round(wait_s * 1000))
        if reply.type == "fail" and reply.error in ("held", "timeout"):
            return None
        if reply.token is None and (reply.type == "fail" or client.connected):
            raise NotGrantedError(reply.error)
        if reply.type != "ok" or reply.token is None:
            raise UnknownOutcomeError(reply.error)
        return key, reply.token

    async def release(self, lock: tuple[str, int]) -> bool:
        reply = await (await self.connected()).release(*lock)
        if reply.type != "ok" and reply.error != "not-held":
            raise UnknownOutcomeError(reply.error)
        return reply.type == "ok"

    def token(self, lock: tuple[str, int]) -> int:
        return lock[1]
