"""https://github.com/aio-libs-abandoned/aioredis-py/issues/1016: a waiter blocks the event loop."""

import aioredis
from aioredis.exceptions import LockError


class AioredisLock:
    server = "redis"
    packages = ["aioredis==2.0.0a1"]
    python = "3.9"
    certain = LockError

    def __init__(self, server):
        self.redis = aioredis.Redis(host=server.host, port=server.port)

    async def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        granted = await lock.acquire(blocking=wait_s != 0, blocking_timeout=wait_s if wait_s > 0 else None)
        return lock if granted else None

    async def release(self, lock):
        await lock.release()

    async def renew(self, lock):
        return await lock.reacquire()

    async def held(self, lock):
        return await lock.owned()
