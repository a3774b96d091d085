"""Lock a chat room in the asyncio gateway. A watchdog task extends the lease."""

import asyncio
import math
import time
import uuid
from types import SimpleNamespace

import redis.asyncio
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
"""
EXTEND = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])
"""


class RoomLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "renewed"}

    def __init__(self, server):
        self.redis = redis.asyncio.Redis(
            host=server.host, port=server.port, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )
        self.watchdogs = set()

    async def acquire(self, key, lease_s, wait_s):
        name, owner = f"room:{key}", uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            sent = time.monotonic()
            if await self.redis.set(name, owner, nx=True, px=math.ceil(lease_s * 1000)):
                break
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            await asyncio.sleep(min(left_s, 0.025))
        lock = SimpleNamespace(name=name, owner=owner, valid_until=sent + lease_s)
        lock.watchdog = asyncio.create_task(self.watch(lock, lease_s))
        self.watchdogs.add(lock.watchdog)
        lock.watchdog.add_done_callback(self.watchdogs.discard)
        return lock

    async def watch(self, lock, lease_s):
        while time.monotonic() < lock.valid_until:
            await asyncio.sleep(lease_s / 4)
            sent = time.monotonic()
            try:
                extended = await self.redis.eval(EXTEND, 1, lock.name, lock.owner, math.ceil(lease_s * 1000))
            except redis.RedisError:
                continue
            lock.valid_until = sent + lease_s if extended else -math.inf

    async def held(self, lock):
        return time.monotonic() < lock.valid_until

    async def release(self, lock):
        deleted = await self.redis.eval(RELEASE, 1, lock.name, lock.owner)
        lock.watchdog.cancel()
        lock.valid_until = -math.inf
        return deleted == 1
