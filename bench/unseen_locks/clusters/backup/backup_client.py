"""Fencepost adapter for the primary/backup lock service."""

import asyncio
import math
import random
import time
import uuid
from urllib.parse import quote

PORT = 7000
REPLY_TIMEOUT_S = 3
RETRY_FOR_S = 10


class BackupLock:
    compose = "compose.yaml"
    python = "3.11"
    leader = {
        "command": [
            "python3",
            "-Sc",
            "import socket; s = socket.create_connection(('127.0.0.1', 7000), 2); s.send(b'ROLE\\n'); print(s.recv(64))",
        ],
        "match": "primary",
    }
    # A restart can prolong a lease, because a node does not count its downtime.
    promises = {
        "tokens": "all-keys",
        "lease": "ends",
        "survives": ["restart", "failover", "minority"],
        "clock": "monotonic",
        "expiry_factor": 2,
    }

    def __init__(self, server):
        self.nodes = [(node.host, node.port) for node in server.nodes]
        self.node = (server.host, server.port)
        self.idle = {}
        self.cleanups = set()

    async def exchange(self, node, line, on_wait):
        """Return the node's answer. Concurrent calls use separate connections."""
        idle = self.idle.setdefault(node, [])
        async with asyncio.timeout(REPLY_TIMEOUT_S):
            reader, writer = idle.pop() if idle else await asyncio.open_connection(*node)
        try:
            writer.write(f"{line}\n".encode())
            while True:
                async with asyncio.timeout(REPLY_TIMEOUT_S):
                    answer = (await reader.readuntil()).decode().split()
                if answer != ["WAIT"]:
                    idle.append((reader, writer))
                    return answer
                on_wait()
        except BaseException:
            writer.close()
            raise

    async def call(self, line):
        """Return the primary's answer to line(), and whether an attempt had an unknown outcome."""
        progress, uncertain = time.monotonic(), False

        def on_wait():
            nonlocal progress
            progress = time.monotonic()

        while time.monotonic() - progress < RETRY_FOR_S:
            node = self.node
            try:
                answer = await self.exchange(node, line(), on_wait)
            except (OSError, EOFError):
                answer = ["RETRY"]
            if answer[0] in ("OK", "NO"):
                return answer, uncertain
            if answer[0] == "MOVED":
                self.node = (answer[1], PORT)
            elif answer[0] == "RETRY":
                uncertain = True
                self.node = random.choice([other for other in self.nodes if other != node])
                await asyncio.sleep(0.1)
            else:
                raise RuntimeError(" ".join(answer))
        raise TimeoutError("no primary answered")

    async def acquire(self, key, lease_s, wait_s):
        key, owner, lease_ms = quote(key), uuid.uuid4().hex[:16], math.ceil(lease_s * 1000)
        lock = {"key": key, "owner": owner, "lease_ms": lease_ms, "token": 0}
        deadline = time.monotonic() + wait_s

        def line():
            wait_ms = -1 if wait_s < 0 else max(0, math.ceil((deadline - time.monotonic()) * 1000))
            return f"ACQUIRE {key} {owner} {lease_ms} {wait_ms}"

        try:
            answer, uncertain = await self.call(line)
        except asyncio.CancelledError:
            cleanup = asyncio.create_task(self.release(lock))
            self.cleanups.add(cleanup)
            cleanup.add_done_callback(self.cleanups.discard)
            raise
        if answer[0] == "OK":
            return {**lock, "token": int(answer[1])}
        if uncertain:
            await self.release(lock)  # An unanswered attempt must not take the lock later.
        return None

    async def release(self, lock):
        line = f"RELEASE {lock['key']} {lock['owner']} {lock['token']} {uuid.uuid4().hex[:8]}"
        return (await self.call(lambda: line))[0] == ["OK"]

    async def renew(self, lock):
        line = f"RENEW {lock['key']} {lock['owner']} {lock['token']} {lock['lease_ms']}"
        return (await self.call(lambda: line))[0] == ["OK"]

    def token(self, lock):
        return lock["token"]
