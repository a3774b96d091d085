"""Webhooks: one asyncio task delivers to an endpoint at a time."""

import asyncio
import contextlib
import math
import random
import time
import uuid
from types import SimpleNamespace

import redis.asyncio as redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

EXTEND = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0"
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
ATTEMPT_S = 1


class EndpointLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"lease": "renewed"}
    safe_for = ["cancellation"]

    def __init__(self, server):
        self.redis = redis.Redis(host=server.host, port=server.port, socket_timeout=5, retry=Retry(NoBackoff(), 0))
        self.heartbeats = set()

    async def acquire(self, key, lease_s, wait_s):
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            # Cancelling a command in flight costs a pooled connection.
            lock = await asyncio.wait_for(asyncio.shield(self._claim(f"endpoint:{key}", lease_s)), ATTEMPT_S)
            if lock or time.monotonic() >= deadline:
                return lock
            await asyncio.sleep(random.uniform(0.01, 0.05))

    async def held(self, lock):
        return not lock.done and time.monotonic() < lock.valid_until

    async def release(self, lock):
        lock.done = True
        lock.heartbeat.cancel()
        return await self.redis.eval(UNLOCK, 1, lock.name, lock.owner) == 1

    async def _claim(self, name, lease_s):
        lock = SimpleNamespace(name=name, owner=uuid.uuid4().hex, done=False, valid_until=time.monotonic() + lease_s)
        if not await self.redis.set(name, lock.owner, nx=True, px=math.ceil(lease_s * 1000)):
            return None
        lock.heartbeat = asyncio.create_task(self._beat(lock, lease_s))
        self.heartbeats.add(lock.heartbeat)
        lock.heartbeat.add_done_callback(self.heartbeats.discard)
        return lock

    async def _beat(self, lock, lease_s):
        while not lock.done:
            await asyncio.sleep(lease_s / 5)
            sent = time.monotonic()
            with contextlib.suppress(redis.RedisError, asyncio.TimeoutError):
                extend = self.redis.eval(EXTEND, 1, lock.name, lock.owner, math.ceil(lease_s * 1000))
                if await asyncio.wait_for(extend, lease_s / 3):
                    lock.valid_until = sent + lease_s
                else:
                    lock.done = True
