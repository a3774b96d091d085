"""Redis locks whose bugs need a particular moment: the end of a wait, a long wait, or a second task."""

import asyncio
import time
import uuid

import redis

RELEASE = "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) end return 0"


class GivesUpAGrant:
    """Checks its deadline after each attempt, also after one that succeeded."""

    server = "redis"
    packages = ["redis==5.3.1"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)

    def take(self, key, lease_s):
        owner = uuid.uuid4().hex
        return (key, owner) if self.redis.set(key, owner, nx=True, px=round(lease_s * 1000)) else None

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while not (lock := self.take(key, lease_s)) and time.monotonic() < end:
            time.sleep(0.1)
        return None if wait_s and time.monotonic() > end else lock

    def release(self, lock):
        return bool(self.redis.eval(RELEASE, 1, *lock))


class Blocks(GivesUpAGrant):
    """Correct: it can only block."""

    unpromised = ["timely"]
    limit_s = 3600

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + self.limit_s
        while not (lock := self.take(key, lease_s)) and time.monotonic() < end:
            time.sleep(0.1)
        return lock or (key, "")


class EntersAfterTenSeconds(Blocks):
    limit_s = 10


class CrossesReplies:
    """Its tasks share a connection, and the task that asked last takes the next reply."""

    server = "redis"
    packages = ["redis==5.3.1"]
    unpromised = ["timely"]

    def __init__(self, server):
        self.server, self.waiting = server, []

    async def open(self):
        reader, self.writer = await asyncio.open_connection(self.server.host, self.server.port)
        self.reading = asyncio.ensure_future(self.read(reader))

    async def read(self, reader):
        async for line in reader:
            self.waiting.pop().set_result(line.strip())

    async def ask(self, *words):
        self.waiting.append(reply := asyncio.get_running_loop().create_future())
        self.writer.write((f"*{len(words)}\r\n" + "".join(f"${len(one)}\r\n{one}\r\n" for one in words)).encode())
        return await asyncio.shield(reply)

    async def acquire(self, key, lease_s, wait_s):
        lock = key, uuid.uuid4().hex
        return lock if await self.ask("SET", *lock, "NX", "PX", str(round(lease_s * 1000))) == b"+OK" else None

    async def release(self, lock):
        return await self.ask("EVAL", RELEASE, "1", *lock) == b":1"
