"""A leaderless lock service: one CASPaxos register per key, over HTTP/JSON.

1. Every change is a prepare and an accept round on a majority. Acceptors sync to disk before they reply.
2. Each grant or renewal has a unique stamp. Nodes exchange the time left on a stamp, never a timestamp.
   Every such figure is an upper bound, so the smallest one is safe to use.
3. An owner ID names one acquire call. A release closes it, so repeated requests have no further effect.
"""

import asyncio
import json
import os
import random
import socket
import threading
import time
import uuid
from collections import defaultdict
from pathlib import Path

BUG = os.environ.get("BUG", "")
NAME = os.environ["NODE"]
PORT = int(os.environ.get("PORT", "8080"))
DATA = Path(os.environ.get("DATA", "/data"))
PEER_TIMEOUT_S = 3.0
SUSPECT_AFTER_S = 5.0
CLOSED_MAX = 128
COMPACT_AFTER_RECORDS = 500
EMPTY = {"token": 0, "owner": None, "stamp": None, "closed": [], "forgotten": 0}
NETWORK_ERRORS = (OSError, EOFError, ValueError, asyncio.LimitOverrunError)

lease_clock = time.time if BUG == "b1" else time.monotonic


class UnavailableError(Exception):
    """The request's outcome is unknown."""


async def read_http(reader):
    """Return the first line and the JSON body of one HTTP message."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
    headers = dict(line.lower().split(":", 1) for line in lines if line)
    body = await reader.readexactly(int(headers.get("content-length", 0)))
    return first, json.loads(body or "{}")


def write_http(writer, first, message):
    body = json.dumps(message)
    writer.write(f"{first}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Acceptor:
    def __init__(self):
        self.slots = {}
        DATA.mkdir(parents=True, exist_ok=True)
        self.log = open(DATA / "log", "a")
        # The last piece is empty, or a torn record that was never acknowledged.
        for line in (DATA / "log").read_text().split("\n")[:-1]:
            slot = json.loads(line)
            # The downtime is unknown, so the lease continues from where it was saved.
            slot["deadline"] = 0 if BUG == "b4" else lease_clock() + slot["left"]
            self.slots[slot["key"]] = slot
        self.compact()

    def append(self, *slots):
        for slot in slots:
            self.log.write(json.dumps({**slot, "left": max(0, slot["deadline"] - lease_clock())}) + "\n")
        self.log.flush()
        os.fdatasync(self.log.fileno())

    def compact(self):
        self.log.close()
        self.log, self.records = open(DATA / "log.new", "w"), 0
        self.append(*self.slots.values())
        os.replace(DATA / "log.new", DATA / "log")
        directory = os.open(DATA, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def save(self, slot):
        self.slots[slot["key"]] = slot
        self.records += 1
        try:
            self.append(slot)
            if self.records >= COMPACT_AFTER_RECORDS:
                self.compact()
        except OSError as error:
            print(f"cannot write the log: {error}", flush=True)
            os._exit(1)

    def handle(self, message):
        kind, key, ballot = message["kind"], message.get("key"), message.get("ballot")
        if kind == "ping":
            return {"ok": True}
        blank = {"key": key, "promised": [0, ""], "accepted": [0, ""], "value": EMPTY, "deadline": 0}
        slot = dict(self.slots.get(key, blank))
        if kind == "prepare":
            if ballot <= slot["promised"]:
                return {"ok": False, "promised": slot["promised"]}
            slot["promised"] = ballot
            self.save(slot)
        elif kind == "accept":
            if ballot < slot["promised"]:
                return {"ok": False, "promised": slot["promised"]}
            deadline = lease_clock() + message["left"]
            if message["value"]["stamp"] == slot["value"]["stamp"]:
                deadline = min(deadline, slot["deadline"])
            slot.update(promised=ballot, accepted=ballot, value=message["value"], deadline=deadline)
            self.save(slot)
            return {"ok": True}
        return {**slot, "ok": True, "left": max(0, slot["deadline"] - lease_clock())}


class Peer:
    """Another node, given as NAME or NAME=HOST:PORT."""

    def __init__(self, spec):
        self.name, _, address = spec.partition("=")
        self.host, port = (address or f"{self.name}:{PORT}").split(":")
        self.port, self.ip, self.idle, self.seen = int(port), None, [], time.monotonic()
        threading.Thread(target=self.resolve, daemon=True).start()

    def resolve(self):
        # Looking up a stopped container can block for seconds, so requests use the last known address.
        while True:
            try:
                self.ip = socket.gethostbyname(self.host)
            except OSError:
                pass
            time.sleep(1 if self.ip else 0.2)

    @property
    def alive(self):
        return time.monotonic() - self.seen < SUSPECT_AFTER_S

    async def call(self, message):
        """Return the peer's reply, or None if there is none."""
        if not self.ip:
            return None
        writer = None
        try:
            async with asyncio.timeout(PEER_TIMEOUT_S):
                reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection(self.ip, self.port)
                write_http(writer, "POST /paxos HTTP/1.1", {**message, "to": self.name})
                _, reply = await read_http(reader)
                if "ok" not in reply:
                    raise ValueError(reply)
        except NETWORK_ERRORS:
            for stale in filter(None, [writer, *(pair[1] for pair in self.idle)]):
                stale.transport.abort()
            self.idle.clear()
            return None
        self.idle.append((reader, writer))
        self.seen = time.monotonic()
        return reply


def newest(replies):
    """Return the value with the highest ballot, and the seconds left on its lease."""
    if BUG == "b2":
        value = max(replies, key=lambda reply: "{}.{}".format(*reply["accepted"]))["value"]
    else:
        value = max(replies, key=lambda reply: reply["accepted"])["value"]
    return value, min(reply["left"] for reply in replies if reply["value"]["stamp"] == value["stamp"])


def acquire(request, value, left):
    """Return the next value, its lease in seconds, and the answer. So do renew and release."""
    owner = request["owner"]
    if value["owner"] not in (None, owner) or any(entry["owner"] == owner for entry in value["closed"]):
        return value, left, {"ok": False}
    token = value["token"] + (value["owner"] is None)
    value = {**value, "owner": owner, "token": token, "stamp": uuid.uuid4().hex}
    return value, float(request["lease_s"]), {"ok": True, "token": token}


def renew(request, value, left):
    if (value["owner"], value["token"]) != (request["owner"], request["token"]):
        return value, left, {"ok": False}
    return {**value, "stamp": uuid.uuid4().hex}, float(request["lease_s"]), {"ok": True}


def release(request, value, left):
    owner, token = request["owner"], request.get("token", 0)
    for entry in value["closed"]:
        if entry["owner"] == owner:
            return value, left, {"ok": entry["held"] and entry["id"] == request["id"]}
    # A delayed acquire can give an expired owner a new token. That grant ends too, but is not the caller's.
    held = value["owner"] == owner and value["token"] == token
    if not held and 0 < token <= value["forgotten"]:
        return value, left, {"error": "the grant is too old to tell whether it was released"}
    closed = [*value["closed"], {"owner": owner, "id": request["id"], "held": held, "token": token}]
    value = {**value, "closed": closed[-CLOSED_MAX:]}
    if len(closed) > CLOSED_MAX:
        value["forgotten"] = max(value["forgotten"], closed[0]["token"])
    if value["owner"] == owner:
        value.update(owner=None, stamp=None)
    return value, left, {"ok": held}


class Node:
    def __init__(self):
        self.acceptor = Acceptor()
        self.peers = [Peer(spec) for spec in os.environ["PEERS"].split(",")]
        self.counters = defaultdict(int)
        self.mutexes = defaultdict(asyncio.Lock)
        self.tasks = set()

    def spawn(self, coroutine):
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    async def majority(self, message):
        """Return the replies of a majority, or None after a rejection or too many failures."""
        members = 1 + sum(peer.alive or BUG != "b3" for peer in self.peers)
        pending = {self.spawn(peer.call(message)) for peer in self.peers}
        replies = [self.acceptor.handle(message)]
        while True:
            for reply in replies:
                self.counters[message["key"]] = max(self.counters[message["key"]], reply.get("promised", [0])[0])
            if not all(reply["ok"] for reply in replies):
                return None
            if len(replies) > members // 2:
                return replies
            if not pending:
                return None
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            replies += [task.result() for task in done if task.result()]

    async def busy(self, request):
        """Return whether another owner certainly holds the key. Waiters use this to avoid disturbing rounds."""
        replies = await self.majority({"kind": "read", "key": request["key"]})
        if not replies or any(reply["accepted"] != replies[0]["accepted"] for reply in replies):
            return False
        value, left = newest(replies)
        return left > 0 and value["owner"] not in (None, request["owner"])

    async def round(self, change, request):
        """Return the answer if the round commits, or None."""
        key = request["key"]
        self.counters[key] += 1
        proposal = {"key": key, "ballot": [self.counters[key], NAME]}
        replies = await self.majority({"kind": "prepare", **proposal})
        if not replies:
            return None
        value, left = newest(replies)
        if left <= 0:
            value = {**value, "owner": None, "stamp": None}
        value, left, answer = change(request, value, left)
        return answer if await self.majority({"kind": "accept", "value": value, "left": left, **proposal}) else None

    async def coordinate(self, change, request):
        mutex = self.mutexes[request["key"]]
        if change is acquire and await self.busy(request):
            return {"ok": False}
        queued = mutex.locked()
        async with mutex:
            if queued and change is acquire and await self.busy(request):
                return {"ok": False}
            for attempt in range(1, 30):
                started = time.monotonic()
                if answer := await self.round(change, request):
                    return answer
                # Competing coordinators back off in proportion to the duration of a round.
                round_s = min(0.5, max(0.01, time.monotonic() - started))
                await asyncio.sleep(random.uniform(0, round_s * min(2 * attempt, 6)))
        raise UnavailableError

    async def route(self, path, request):
        if path == "/status":
            return {"node": NAME, "peers": {peer.name: peer.alive for peer in self.peers}}
        if path == "/paxos":
            # Containers can swap addresses when they restart. A node must not vote under another name.
            return self.acceptor.handle(request) if request["to"] == NAME else {"error": "wrong node"}
        change = {"/acquire": acquire, "/renew": renew, "/release": release}[path]
        try:
            async with asyncio.timeout(request.get("timeout_s", 5)):
                return await self.coordinate(change, request)
        except (TimeoutError, UnavailableError):
            return {"error": "no quorum"}

    async def serve(self, reader, writer):
        try:
            while True:
                first, request = await read_http(reader)
                try:
                    reply = await self.route(first.split()[1], request)
                    status = "503 Service Unavailable" if "error" in reply else "200 OK"
                except (LookupError, TypeError) as error:
                    reply, status = {"error": repr(error)}, "400 Bad Request"
                write_http(writer, f"HTTP/1.1 {status}", reply)
                await writer.drain()
        except NETWORK_ERRORS:
            pass
        finally:
            writer.close()


async def main():
    node = Node()
    await asyncio.start_server(node.serve, os.environ.get("BIND", "0.0.0.0"), PORT)
    print(f"{NAME} listens on port {PORT} with {len(node.acceptor.slots)} keys", flush=True)
    while True:
        await asyncio.sleep(1)
        for peer in node.peers:
            node.spawn(peer.call({"kind": "ping"}))


if __name__ == "__main__":
    asyncio.run(main())
