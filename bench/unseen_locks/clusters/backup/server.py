"""A primary/backup lock service with views, over a line protocol.

    ACQUIRE key owner lease_ms wait_ms   OK token | NO; sends WAIT while queued; wait_ms -1 has no limit
    RENEW key owner token lease_ms       OK | NO
    RELEASE key owner token request_id   OK | NO | UNKNOWN
    ROLE                                 primary | backup

A backup answers MOVED name, or RETRY if it knows no primary. Requests are idempotent, and RETRY may follow an effect.

1. Each view belongs to one node, which starts it at most once, from the newest state of a majority.
2. A node that joins a view records that on disk, and rejects earlier views.
3. The state is small, so the primary sends all of it. Its version is (view that wrote it, operation in that view).
4. Every answer, even NO, waits until a majority has a checkpoint of it.
5. Leases travel as time left, which is always an upper bound, and run on the monotonic clock.
"""

import asyncio
import json
import os
import random
import socket
import threading
import time
from collections import defaultdict
from pathlib import Path

BUG = os.environ.get("BUG", "")
NAME = os.environ["NODE"]
PORT = int(os.environ.get("PORT", "7000"))
DATA = Path(os.environ.get("DATA", "/data"))
HEARTBEAT_S = 0.25
PRIMARY_SILENT_S = 1.8
PEER_TIMEOUT_S = 3.0
CHECKPOINT_EVERY_S = 5.0
CLOSED_MAX = 256
LINE_BYTES_MAX = 1 << 24

now = time.monotonic


class DeposedError(Exception):
    """The view ended before the request was committed."""


class Peer:
    """Another node, given as NAME or NAME=HOST:PORT."""

    def __init__(self, spec):
        self.name, _, address = spec.partition("=")
        self.host, port = (address or f"{self.name}:{PORT}").split(":")
        self.port, self.ip, self.idle = int(port), None, []
        threading.Thread(target=self.resolve, daemon=True).start()

    def resolve(self):
        # Looking up a stopped container can block for seconds, so requests use the last known address.
        while True:
            try:
                self.ip = socket.gethostbyname(self.host)
            except OSError:
                pass
            time.sleep(1 if self.ip else 0.2)

    async def call(self, **message):
        """Return the peer's reply, or None if there is none."""
        if not self.ip:
            return None
        writer = None
        try:
            async with asyncio.timeout(PEER_TIMEOUT_S):
                pair = self.idle.pop() if self.idle else None
                reader, writer = pair or await asyncio.open_connection(self.ip, self.port, limit=LINE_BYTES_MAX)
                writer.write(f"PEER {self.name} {json.dumps({**message, 'from': NAME})}\n".encode())
                reply = json.loads(await reader.readline())
        except (OSError, ValueError):
            for stale in filter(None, [writer, *(pair[1] for pair in self.idle)]):
                stale.transport.abort()
            self.idle.clear()
            return None
        self.idle.append((reader, writer))
        return reply


class Node:
    def __init__(self):
        self.peers = [Peer(spec) for spec in os.environ["PEERS"].split(",")]
        self.names = sorted([NAME, *(peer.name for peer in self.peers)])
        assert len(self.names) == 3, "this node and any one peer must form a majority"
        self.primary, self.heard = None, now() - PRIMARY_SILENT_S
        self.leading = None  # The view that this node leads.
        self.acked, self.acked_at = -1, 0
        self.queues = defaultdict(list)
        self.changed = asyncio.Event()
        self.tasks = set()
        self.dirty, self.saved_at = False, now()
        DATA.mkdir(parents=True, exist_ok=True)
        saved = {"view": 0, "state": {"version": [0, 0], "token": 0, "locks": {}, "closed": {}, "forgotten": 0}}
        if (DATA / "checkpoint").exists():
            saved = json.loads((DATA / "checkpoint").read_text())
        self.view = saved["view"]
        self.install(saved["state"])

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def notify(self):
        self.changed.set()
        self.changed = asyncio.Event()

    async def change(self, timeout_s):
        """Wait for the next notification, at most for the timeout."""
        try:
            async with asyncio.timeout(timeout_s):
                await self.changed.wait()
        except TimeoutError:
            pass

    # State and checkpoints

    def snapshot(self):
        locks = {key: [lock["owner"], lock["token"], lock["deadline"] - now()] for key, lock in self.locks.items()}
        return {
            "version": list(self.version),
            "token": self.token,
            "locks": locks,
            "closed": dict(self.closed),
            "forgotten": self.forgotten,
        }

    def install(self, state):
        self.version, self.token = state["version"], state["token"]
        self.closed, self.forgotten = state["closed"], state["forgotten"]
        self.locks = {
            key: {"owner": owner, "token": token, "deadline": now() + left}
            for key, (owner, token, left) in state["locks"].items()
        }

    def checkpoint(self, routine=False):
        if routine and BUG == "b2":
            self.dirty = True
            return
        try:
            with open(DATA / "checkpoint.new", "w") as file:
                file.write(json.dumps({"view": self.view, "state": self.snapshot()}))
                file.flush()
                os.fsync(file.fileno())
            os.replace(DATA / "checkpoint.new", DATA / "checkpoint")
            directory = os.open(DATA, os.O_RDONLY)
            os.fsync(directory)
            os.close(directory)
        except OSError as error:
            print(f"cannot write the checkpoint: {error}", flush=True)
            os._exit(1)
        self.dirty, self.saved_at = False, now()

    # Views

    def step_down(self):
        if self.leading:
            print(f"{NAME} no longer leads view {self.leading}", flush=True)
        self.leading = self.primary = None
        self.notify()

    def join(self, view):
        if view > self.view:
            self.view = view
            self.step_down()
            self.checkpoint()

    def content(self):
        """Return whether this node has a working primary, and so opposes a view change."""
        return bool(self.leading) or now() - self.heard < PRIMARY_SILENT_S

    def on_peer(self, message):
        if message["kind"] == "probe":
            return {"ok": not self.content(), "view": self.view}
        if message["view"] < self.view:
            return {"ok": False, "view": self.view}
        self.join(message["view"])
        self.heard = now()
        if message["kind"] == "view":
            return {"ok": True, "view": self.view, "state": self.snapshot()}
        self.primary = message["from"]
        if message["state"] and message["state"]["version"] > self.version:
            self.install(message["state"])
            self.checkpoint(routine=True)
        return {"ok": True, "view": self.view, "version": self.version}

    async def second(self, **message):
        """Return the first agreeing reply, which completes a majority, or None."""
        pending = {self.spawn(peer.call(**message)) for peer in self.peers}
        timeout_s = None
        while pending:
            done, pending = await asyncio.wait(pending, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            if not done:
                break
            for reply in filter(None, (task.result() for task in done)):
                if reply["ok"]:
                    return reply
                timeout_s = 0.5  # After a refusal, do not wait long for a peer that may be down.
        return None

    async def change_view(self):
        # Probing first keeps a disconnected node from ending a working view.
        reply = await self.second(kind="probe")
        if not reply or self.content():
            return
        view = (max(self.view, reply["view"]) // 3 + 1) * 3 + self.names.index(NAME)
        self.join(view)
        reply = await self.second(kind="view", view=view)
        if not reply or self.view != view:
            return
        theirs, ours = reply["state"]["version"], self.version
        if theirs[1] > ours[1] if BUG == "b1" else theirs > ours:
            self.install(reply["state"])
        self.version, self.leading, self.acked, self.acked_at = [view, 0], view, -1, now()
        self.checkpoint()
        print(f"{NAME} leads view {view}", flush=True)
        if BUG != "b3":
            for key in self.locks:
                self.arm(key)
        for peer in self.peers:
            self.spawn(self.replicate(peer, view))

    async def replicate(self, peer, view):
        theirs, sent_at = None, 0
        while self.leading == view:
            if theirs == self.version and now() < sent_at + HEARTBEAT_S:
                await self.change(sent_at + HEARTBEAT_S - now())
                continue
            sent_at = now()
            reply = await peer.call(kind="sync", view=view, state=None if theirs == self.version else self.snapshot())
            if not reply:
                await asyncio.sleep(HEARTBEAT_S)
            elif not reply["ok"]:
                self.join(reply["view"])
            elif self.leading == view:
                theirs, self.acked_at = reply["version"], now()
                if theirs[0] == view and theirs[1] > self.acked:
                    self.acked = theirs[1]
                    self.notify()

    async def watch(self):
        while True:
            await asyncio.sleep(random.uniform(0.1, 0.5))
            if self.dirty and now() - self.saved_at > CHECKPOINT_EVERY_S:
                self.checkpoint()
            if self.leading and now() - self.acked_at > PEER_TIMEOUT_S:
                self.step_down()
            elif not self.content():
                await self.change_view()

    # Locks, on the primary

    def record(self):
        self.version = [self.leading, self.version[1] + 1]
        self.checkpoint(routine=True)
        self.notify()

    async def commit(self, answer):
        """Return the answer once a backup has the current state."""
        self.record()
        view, operation = self.version
        while self.leading == view:
            if self.acked >= operation:
                return answer
            await self.change(1)
        raise DeposedError

    def arm(self, key):
        lock = self.locks[key]
        asyncio.get_running_loop().call_later(lock["deadline"] - now(), self.expire, key, lock)

    def expire(self, key, lock):
        if self.leading and self.locks.get(key) is lock:
            del self.locks[key]
            self.record()

    def holds(self, key, owner):
        return key in self.locks and self.locks[key]["owner"] == owner

    def lease(self, key, owner, token, lease_ms):
        self.locks[key] = {"owner": owner, "token": token, "deadline": now() + lease_ms / 1000}
        self.arm(key)

    async def acquire(self, reader, writer, key, owner, lease_ms, wait_ms):
        view, queue, pinged = self.leading, self.queues[key], now()
        deadline = now() + wait_ms / 1000 if wait_ms >= 0 else float("inf")
        queue.append(writer)
        try:
            while owner not in self.closed and not reader.at_eof() and not writer.is_closing():
                if self.holds(key, owner):
                    self.lease(key, owner, self.locks[key]["token"], lease_ms)
                    break
                if key not in self.locks and queue[0] is writer:
                    self.lease(key, owner, self.token + 1, lease_ms)
                    self.token += 1
                    break
                if now() >= deadline:
                    break
                if now() - pinged >= 0.5:
                    writer.write(b"WAIT\n")
                    pinged = now()
                await self.change(min(0.5, deadline - now()))
                if self.leading != view:
                    raise DeposedError
        finally:
            queue.remove(writer)
        return await self.commit(f"OK {self.locks[key]['token']}" if self.holds(key, owner) else "NO")

    def renew(self, key, owner, token, lease_ms):
        if not self.holds(key, owner) or self.locks[key]["token"] != token:
            return "NO"
        self.lease(key, owner, token, lease_ms)
        return "OK"

    def release(self, key, owner, token, request_id):
        if owner not in self.closed:
            # A delayed acquire can give an expired owner a new token. That grant ends too, but is not the caller's.
            held = self.holds(key, owner) and self.locks.pop(key)["token"] == token
            if not held and 0 < token <= self.forgotten:
                return "UNKNOWN"
            self.closed[owner] = [request_id if held else None, token]
            if len(self.closed) > CLOSED_MAX:
                self.forgotten = max(self.forgotten, self.closed.pop(next(iter(self.closed)))[1])
        return "OK" if self.closed[owner][0] == request_id else "NO"

    async def answer(self, reader, writer, line, granted):
        if line.startswith("PEER "):
            _, to, message = line.split(" ", 2)
            # Containers can swap addresses when they restart. A node must not vote under another name.
            return json.dumps(self.on_peer(json.loads(message))) if to == NAME else "ERROR wrong node"
        match line.split():
            case ["ROLE"]:
                return "primary" if self.leading else "backup"
            case _ if not self.leading:
                return f"MOVED {self.primary}" if self.primary and self.content() else "RETRY"
            case ["ACQUIRE", key, owner, lease_ms, wait_ms]:
                answer = await self.acquire(reader, writer, key, owner, int(lease_ms), int(wait_ms))
                if answer != "NO":
                    granted[key] = owner
                return answer
            case ["RENEW", key, owner, token, lease_ms]:
                return await self.commit(self.renew(key, owner, int(token), int(lease_ms)))
            case ["RELEASE", key, owner, token, request_id]:
                return await self.commit(self.release(key, owner, int(token), request_id))
        return "ERROR unknown command"

    async def serve(self, reader, writer):
        granted = {}
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                try:
                    answer = await self.answer(reader, writer, line.decode(), granted)
                except DeposedError:
                    answer = "RETRY"
                writer.write(f"{answer}\n".encode())
                await writer.drain()
        except (OSError, ValueError):
            pass
        finally:
            writer.close()
            for key, owner in granted.items():
                if BUG == "b4" and self.holds(key, owner):
                    self.expire(key, self.locks[key])


async def main():
    node = Node()
    await asyncio.start_server(node.serve, os.environ.get("BIND", "0.0.0.0"), PORT, limit=LINE_BYTES_MAX)
    print(f"{NAME} listens on port {PORT} in view {node.view}", flush=True)
    await node.watch()


if __name__ == "__main__":
    asyncio.run(main())
