"""A lock made of a NATS key-value entry. The bucket's TTL is the lease, and the revision is the fencing token."""

import asyncio
import time

import nats
from _access import tls_context
from nats.js.errors import KeyWrongLastSequenceError


class NatsKv:
    server = "nats"
    packages = ["nats-py==2.17.0"]

    def __init__(self, server):
        self.urls = [f"nats://{node.host}:{node.port}" for node in server.nodes]
        login = {"user": server.user, "password": server.password} if server.user else {"token": server.password}
        self.options = {**login, "tls": tls_context(server)}

    async def open(self):
        self.streams = (await nats.connect(self.urls, **self.options)).jetstream()

    async def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        bucket = await self.streams.create_key_value(bucket=key, ttl=lease_s, replicas=len(self.urls))
        while True:
            try:
                return bucket, await bucket.create("lock", b"")
            except KeyWrongLastSequenceError:
                if time.monotonic() >= end:
                    return None
            await asyncio.sleep(0.1)

    async def release(self, lock):
        bucket, revision = lock
        await bucket.delete("lock", last=revision)

    def token(self, lock):
        return lock[1]
