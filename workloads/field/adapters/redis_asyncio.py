"""redis-py's asynchronous Lock, without an expiry."""

import asyncio

import redis.asyncio as redis
from _access import redis_options


class RedisAsyncio:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"lease": "never"}
    certain = (redis.lock.LockError,)

    def __init__(self, server):
        self.redis = redis.Redis(host=server.host, port=server.port, **redis_options(server))

    async def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key)
        return lock if await lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    async def release(self, lock):
        await lock.release()


class Impatient(RedisAsyncio):
    """Cancels a release that takes longer than 0.2 s."""

    async def release(self, lock):
        await asyncio.wait_for(lock.release(), 0.2)
