"""leasehold: a replicated lock service with leases and fencing tokens. Raft, HTTP/JSON, standard library only.

POST /acquire {key, ttl_ms, wait_ms, owner, attempt}   200 {token} | 409 held
POST /renew {key, token}, POST /release {key, token}   200 | 409 not-held
GET /status, GET /health                               503: not executed. 504: outcome unknown
"""

import asyncio
import json
import os
import random
import signal
import time

ME, PORT = os.environ["NODE"], int(os.environ.get("PORT", 8080))
PEERS = [p for p in os.environ["CLUSTER"].split(",") if p != ME]
WAL = os.path.join(os.environ.get("DATA", "/data"), "wal")
QUORUM = (len(PEERS) + 1) // 2 + 1
BEAT, ELECTION = 0.15, 0.7  # seconds
SNAPSHOT_EVERY = 50  # entries
BROKEN = (OSError, EOFError, ValueError, IndexError)  # includes TimeoutError


async def read_http(reader):
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
    size = next((int(x.split(":")[1]) for x in lines if x.lower().startswith("content-length:")), 0)
    return first.split(), json.loads(await reader.readexactly(size)) if size else {}


def write_http(writer, first, body):
    data = json.dumps(body).encode()
    writer.write(f"{first}\r\nContent-Type: application/json\r\nContent-Length: {len(data)}\r\n\r\n".encode() + data)


class Link:
    """One keep-alive connection to a peer, by service name."""

    def __init__(self, peer):
        self.peer, self.stream, self.sent = peer, None, False

    async def call(self, path, body, timeout):
        try:
            async with asyncio.timeout(timeout):
                async with asyncio.timeout(1):
                    self.stream = self.stream or await asyncio.open_connection(self.peer, PORT)
                self.sent = True
                write_http(self.stream[1], f"POST {path} HTTP/1.1", body)
                first, answer = await read_http(self.stream[0])
                return int(first[1]), answer
        except BROKEN:
            self.close()
            return None, None

    def close(self):
        if self.stream:
            self.stream[1].transport.abort()
        self.stream = None


class Node:
    def __init__(self):
        self.term, self.vote, self.role, self.leader = 0, None, "follower", None
        self.snap = {"index": 0, "term": 0, "locks": {}, "counter": 0}
        self.log, self.pending, self.deadlines, self.tasks, self.acked = [], {}, {}, set(), {}
        self.changed, self.wake = asyncio.Event(), {p: asyncio.Event() for p in PEERS}
        for line in open(WAL) if os.path.exists(WAL) else ():
            if line.endswith("\n"):  # the last line may be torn
                record = json.loads(line)
                self.snap = record.get("snap", self.snap)
                self.term, self.vote = record.get("vote", (self.term, self.vote))
                if "at" in record:
                    self.log[record["at"] - self.snap["index"] - 1 :] = record["entries"]
        self.restore()
        self.rewrite()
        self.heard()

    # Storage
    last = property(lambda self: self.snap["index"] + len(self.log))

    def term_at(self, index):
        return self.snap["term"] if index == self.snap["index"] else self.log[index - self.snap["index"] - 1]["term"]

    def save(self, **record):
        self.wal.write(json.dumps(record) + "\n")
        self.wal.flush()
        os.fdatasync(self.wal.fileno())

    def rewrite(self):
        self.wal = open(WAL + ".new", "w")
        self.save(snap=self.snap, vote=[self.term, self.vote], at=self.snap["index"] + 1, entries=self.log)
        os.replace(WAL + ".new", WAL)
        folder = os.open(os.path.dirname(WAL), os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def restore(self):
        self.locks, self.counter = json.loads(json.dumps(self.snap["locks"])), self.snap.get("counter", 0)
        self.commit = self.applied = self.snap["index"]

    # The state machine
    def apply(self, command):
        op, key = command["op"], command.get("key")
        lock = self.locks.get(key)
        mine = lock and lock["token"] == command.get("token")
        if op == "acquire":
            if lock and not (lock["owner"] == command["owner"] and lock["attempt"] < command["attempt"]):
                return 409, {"error": "held"}  # a later attempt of the same call replaces its own lost grant
            self.counter += 1
            self.locks[key] = {
                "token": self.counter,
                "renewals": 0,
                **{k: command[k] for k in ("owner", "attempt", "ttl_ms")},
            }
            self.arm(key)
            return 200, {"token": self.counter}
        if op == "renew" and mine:
            lock["renewals"] += 1
            self.arm(key)
        elif (op == "release" and mine) or (op == "expire" and mine and lock["renewals"] == command["renewals"]):
            del self.locks[key]
        elif op in ("renew", "release"):
            return 409, {"error": "not-held"}
        return 200, {}

    def arm(self, key):
        self.deadlines[key] = time.monotonic() + self.locks[key]["ttl_ms"] / 1000

    def apply_up_to(self, index):
        while self.applied < index:
            self.applied += 1
            entry = self.log[self.applied - self.snap["index"] - 1]
            result, (term, future) = self.apply(entry), self.pending.pop(self.applied, (None, None))
            if future and not future.done():
                future.set_result(result if term == entry["term"] else (504, {"error": "unknown"}))
            self.changed.set()
            self.changed.clear()
        if self.applied - self.snap["index"] >= SNAPSHOT_EVERY and self.applied == self.commit:
            self.take_snapshot()

    def take_snapshot(self):
        snap = {"index": self.applied, "term": self.term_at(self.applied), "locks": json.loads(json.dumps(self.locks))}
        snap["counter"] = self.counter
        self.log, self.snap = self.log[self.applied - self.snap["index"] :], snap
        self.rewrite()

    def restart_leases(self):
        """Start every lease again, in full: a new leader cannot tell how much of it is left."""
        self.deadlines = {}
        for key in self.locks:
            self.arm(key)

    def expire_leases(self):
        for key, lock in self.locks.items():
            if self.deadlines.get(key, 0) <= time.monotonic():  # repeated until it is applied
                self.append({"op": "expire", "key": key, "token": lock["token"], "renewals": lock["renewals"]})

    # Raft
    def spawn(self, work):
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def heard(self):
        self.election_at = time.monotonic() + ELECTION * random.uniform(1, 2)

    def follow(self, term):
        if self.role == "leader":
            print(f"{ME} steps down in term {self.term}", flush=True)
            self.heard()
        if term > self.term:
            self.term, self.vote = term, None
            self.save(vote=[term, None])
        self.role, self.leader = "follower", None

    def append(self, command):
        self.log.append({**command, "term": self.term})
        self.save(at=self.last, entries=self.log[-1:])
        for event in self.wake.values():
            event.set()

    async def propose(self, command):
        if self.role != "leader":
            return 503, {"error": "no-leader"}
        self.append(command)
        self.pending[self.last] = self.term, (future := asyncio.get_running_loop().create_future())
        try:
            return await asyncio.wait_for(future, 1.5)
        except TimeoutError:
            return 504, {"error": "unknown"}

    async def campaign(self):
        self.term, self.vote, self.role, self.leader = self.term + 1, ME, "candidate", None
        self.save(vote=[self.term, ME])
        term, votes, links = self.term, 1, [Link(p) for p in PEERS]
        ask = {"term": term, "from": ME, "last": [self.term_at(self.last), self.last]}
        for reply in asyncio.as_completed([link.call("/raft/vote", ask, ELECTION) for link in links]):
            if (answer := (await reply)[1]) and answer["term"] > self.term:
                self.follow(answer["term"])
            votes += bool(answer and answer["granted"])
            if votes >= QUORUM and (self.role, self.term) == ("candidate", term):
                print(f"{ME} leads in term {term}", flush=True)
                self.role, self.leader, self.match = "leader", ME, dict.fromkeys(PEERS, 0)
                self.acked = dict.fromkeys(PEERS, time.monotonic())
                self.restart_leases()
                self.append({"op": "noop"})
                for p in PEERS:
                    self.spawn(self.replicate(p, term))
        for link in links:
            link.close()

    async def replicate(self, peer, term):
        link, prev = Link(peer), self.last - 1
        while (self.role, self.term) == ("leader", term):
            self.wake[peer].clear()
            message = {"term": term, "from": ME, "commit": self.commit}
            if prev < self.snap["index"]:
                message["snap"], prev = self.snap, self.snap["index"]
            entries = self.log[prev - self.snap["index"] :]
            message.update(prev=prev, prev_term=self.term_at(prev), entries=entries)
            _, answer = await link.call("/raft/append", message, 1)
            if answer and answer["term"] > self.term:
                self.follow(answer["term"])
            if not answer or (self.role, self.term) != ("leader", term):
                await asyncio.sleep(BEAT)
                continue
            self.acked[peer] = time.monotonic()
            prev = prev + len(entries) if answer["ok"] else min(answer["commit"], self.last)
            if answer["ok"]:
                self.match[peer] = prev
                index = sorted([self.last, *self.match.values()])[-QUORUM]
                if index > self.commit and self.term_at(index) == term:
                    self.commit = index
                    self.apply_up_to(index)
            if prev == self.last:
                timer = asyncio.get_running_loop().call_later(BEAT, self.wake[peer].set)
                await self.wake[peer].wait()
                timer.cancel()
        link.close()

    def on_vote(self, message):
        if message["term"] > self.term:
            self.follow(message["term"])
        granted = (
            message["term"] == self.term
            and self.vote in (None, message["from"])
            and message["last"] >= [self.term_at(self.last), self.last]
        )
        if granted:
            self.vote = message["from"]
            self.save(vote=[self.term, self.vote])
            self.heard()
        return {"term": self.term, "granted": granted}

    def on_append(self, message):
        if message["term"] < self.term:
            return {"term": self.term, "ok": False, "commit": self.commit}
        self.follow(message["term"])
        self.heard()
        self.leader, prev, entries, base = message["from"], message["prev"], message["entries"], self.snap["index"]
        if prev >= base and (prev > self.last or self.term_at(prev) != message["prev_term"]):
            if "snap" not in message:
                return {"term": self.term, "ok": False, "commit": self.commit}
            self.snap, self.log, base = message["snap"], [], prev
            self.restore()
            self.rewrite()
        for i, entry in enumerate(entries, prev + 1):
            if i > base and (i > self.last or self.term_at(i) != entry["term"]):
                self.log[i - base - 1 :] = entries[i - prev - 1 :]
                self.save(at=i, entries=entries[i - prev - 1 :])
                break
        self.commit = max(self.commit, min(message["commit"], prev + len(entries)))
        self.apply_up_to(self.commit)
        return {"term": self.term, "ok": True}

    async def tick(self):
        while True:
            await asyncio.sleep(0.05)
            now = time.monotonic()
            if self.role != "leader":
                if now > self.election_at:
                    self.heard()
                    self.spawn(self.campaign())
            elif 1 + sum(now - t < 2 * ELECTION for t in self.acked.values()) < QUORUM:
                self.follow(self.term)
            else:
                self.expire_leases()

    # Clients
    async def acquire(self, body, gone):
        key, until = body["key"], time.monotonic() + body.get("wait_ms", 0) / 1000
        command = {
            "op": "acquire",
            "key": key,
            "ttl_ms": int(body["ttl_ms"]),
            "owner": body["owner"],
            "attempt": body["attempt"],
        }
        while (result := await self.propose(command))[0] == 409 and time.monotonic() < until:
            while key in self.locks and self.role == "leader" and time.monotonic() < until:
                await asyncio.wait([waiter := self.spawn(self.changed.wait())], timeout=0.1)
                waiter.cancel()
            if gone():
                break
        if result[0] == 200 and gone():
            await self.propose({"op": "release", "key": key, **result[1]})
            return 504, {"error": "unknown"}
        return result

    async def forward(self, path, body, gone):
        link = Link(leader := self.leader)
        call = self.spawn(link.call(path, {**body, "forwarded": True}, body.get("wait_ms", 0) / 1000 + 1.8))
        while not call.done() and not gone() and self.leader == leader:
            await asyncio.wait([call], timeout=0.1)
        code, answer = call.result() if call.done() else (None, None)
        call.cancel()
        link.close()
        return (code, answer) if code else (504, {"error": "unknown"}) if link.sent else (503, {"error": "no-leader"})

    async def handle(self, path, body, gone):
        if path in ("/raft/vote", "/raft/append"):
            return 200, self.on_vote(body) if path == "/raft/vote" else self.on_append(body)
        if path in ("/status", "/health"):
            status = {"id": ME, "term": self.term, "role": self.role, "leader": self.leader}
            return 200 if path == "/status" or self.leader else 503, status
        if path not in ("/acquire", "/renew", "/release"):
            return 404, {"error": "not-found"}
        if self.role != "leader":
            if not self.leader or body.get("forwarded"):
                return 503, {"error": "no-leader"}
            return await self.forward(path, body, gone)
        if path == "/acquire":
            return await self.acquire(body, gone)
        return await self.propose({"op": path[1:], "key": body["key"], "token": body.get("token")})

    async def serve(self, reader, writer):
        try:
            while True:
                first, body = await read_http(reader)
                code, answer = await self.handle(first[1], body, lambda: reader.at_eof() or writer.is_closing())
                write_http(writer, f"HTTP/1.1 {code} -", answer)
        except (OSError, EOFError):
            pass
        finally:
            writer.close()


async def main():
    node = Node()
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    async with await asyncio.start_server(node.serve, os.environ.get("BIND", "0.0.0.0"), PORT):
        print(f"{ME} listens on {PORT}, term {node.term}, log {node.last}", flush=True)
        await node.tick()


asyncio.run(main())
