"""cashews: a coroutine under the `locked` decorator, on Redis."""

import asyncio
import contextlib

from cashews import cache
from cashews.exceptions import LockedError


class CashewsLocked:
    server = "redis"
    packages = ["cashews==5.3.1", "redis==4.5.1"]
    unpromised = ["timely", "answers"]
    refused = LockedError

    def __init__(self, server):
        cache.setup(f"redis://{server.host}:{server.port}/0")

    @contextlib.asynccontextmanager
    async def lock(self, key, lease_s, wait_s):
        inside, leave = asyncio.Event(), asyncio.Event()

        @cache.locked(ttl=lease_s, key=key)
        async def job():
            inside.set()
            await leave.wait()

        call, entered = asyncio.ensure_future(job()), asyncio.ensure_future(inside.wait())
        try:
            await asyncio.wait([call, entered], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            call.cancel()
            raise
        finally:
            entered.cancel()
        if call.done():
            call.result()
        try:
            yield
        finally:
            leave.set()
            await call
