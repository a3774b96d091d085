"""A model of nodes that cache shards of one store, for walks with the real workload in virtual time."""

import asyncio
import itertools
import zlib
from collections import defaultdict
from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace

import checker
from checker.history import NEMESIS, Event
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import Outcome
from fencepost.runs import event_loop
from nemesis import step_signals
from nemesis.injector import Fault
from nemesis.spec import FaultSpec
from nemesis.walk import handovers
from nemesis.walk.injections import now_s
from nemesis.walk.move_names import kinds_of
from nemesis.walk.service_waits import ServiceWaits, Terrain
from nemesis.walk.service_watch import ServiceWatch
from nemesis.walk.walk import Walk
from workloads.behaviours import steady
from workloads.interpreter import Interpreter
from workloads.spec import WorkloadSpec

NODES, CLIENTS, TAKEOVER_S = ("n1", "n2", "n3"), 24, 2
STORING_S = 0.1
PROMISES = checker.Promises(tokens="per-key", answers="definite")
ERROR = Outcome("info", error="timeout")


@dataclass
class Lock:
    token: int
    lease_s: float
    since_s: float


class Service:
    """Stands for the nodes, the store and the nemesis. Each shard is named after the node that usually owns it."""

    def __init__(self, defect=None):
        self.defect = defect
        self.rows, self.caches = {}, defaultdict(dict)
        self.owners = {node: node for node in NODES}
        self.tokens = itertools.count(1)
        #: For each active fault, what it keeps from serving, and from when on others take over.
        self.active = {}
        self.specs, self.events, self.moves = [], [], []

    async def inject(self, planned):
        spec = planned.spec
        self.specs.append(spec)
        out = spec.target if spec.fault in ("kill", "power-cut", "pause", "stop") else ()
        if spec.fault == "partition":
            out = spec.target or [target for source, target in spec.cuts if source == "db"]
        self.active[planned.id] = out, now_s() + TAKEOVER_S * (spec.fault != "stop")
        if spec.fault == "kill":
            self.owners = {shard: owner for shard, owner in self.owners.items() if owner not in out}
        if (self.defect, out) == (f"{spec.fault} loses the last writes", ("db",)):
            self.rows = {key: row for key, row in self.rows.items() if row.since_s < now_s() - 0.1}
        step_signals.applied()
        await asyncio.sleep(0.3)
        return Fault(planned.id, spec.fault, spec.target or (), {}, spec, "")

    async def heal(self, fault):
        del self.active[fault.id]

    def load(self, node, shard):
        rows = [(key, row) for key, row in self.rows.items() if shard_of(key) == shard]
        rows = rows[: 100 if self.defect == "loads one page" else None]
        cache = {
            key: replace(row, since_s=row.since_s if self.defect == "forgets renewals" else now_s())
            for key, row in rows
        }
        if self.defect == "keeps old entries":
            cache |= {
                key: old
                for key, old in self.caches[node, shard].items()
                if key in cache and old.token != cache[key].token
            }
        self.caches[node, shard], self.owners[shard] = cache, node

    def cache(self, node, key, *, writes):
        """Return the cache that answers a call at this node; None if none can."""
        shard = shard_of(key)
        out = {name: taken_s for names, taken_s in self.active.values() for name in names}
        if node in out and node == shard and not writes and self.defect == "serves when replaced":
            return self.caches[node, shard]
        if node in out or "db" in out or out.get(shard, 0) > now_s():
            return None
        owner = next(one for one in (shard, *NODES) if one not in out)
        if self.owners.get(shard) != owner:
            if self.defect == "one shard stays down" and shard == "n1":
                return None
            self.load(owner, shard)
        cache = self.caches[owner, shard]
        if key in cache and cache[key].since_s + cache[key].lease_s < now_s():
            del cache[key]
            self.rows.pop(key, None)
        return cache

    async def acquire(self, node, key, lease_ms, wait_ms):
        await asyncio.sleep(0.02)
        if (cache := self.cache(node, key, writes=True)) is None:
            return ERROR
        if key in cache:
            if self.defect == "blocks":
                await asyncio.sleep(0.5)
                return await self.acquire(node, key, lease_ms, wait_ms)
            return Outcome("fail", error="held")
        self.rows[key] = Lock(next(self.tokens), lease_ms / 1000, now_s())
        cache[key] = replace(self.rows[key])
        return Outcome("ok", {"token": cache[key].token})

    async def use(self, f, node, key, token, lease_ms=None):
        await asyncio.sleep(0.02)
        if (cache := self.cache(node, key, writes=f == "release")) is None:
            return Outcome("ok") if self.defect == f"ignores a failed {f}" else ERROR
        holds = key in cache and cache[key].token == token
        if f == "lost":
            return Outcome("fail", error="held") if holds else Outcome("ok")
        if not holds:
            return Outcome("fail", error="not-held")
        if f == "release":
            del cache[key]
            self.rows.pop(key, None)
        elif self.defect != "expires during a renewal" or now_s() + STORING_S < cache[key].since_s + cache[key].lease_s:
            cache[key] = Lock(token, lease_ms / 1000, now_s())
            if key in self.rows and self.defect != "forgets a longer lease":
                self.rows[key].lease_s = lease_ms / 1000
        return Outcome("ok")

    async def connect(self, node, thread):
        uses = {f: partial(self.use, f, node) for f in ("release", "renew", "lost")}
        return SimpleNamespace(acquire=partial(self.acquire, node), close=partial(asyncio.sleep, 0), **uses)

    def walked(self, move, seconds=0.1, **terms):
        """Repeat a move for so long, and at least once."""
        is_brief = move in (*handovers.DECKS["lapses"], *handovers.DECKS["renewals"])
        lease_ms = 3000 if is_brief else 60_000
        workload = WorkloadSpec(
            "steady", CLIENTS, keys=1, rate=12, lease_ms=lease_ms, hold_ms=(30_000, 60_000), asks=("renew", "lost")
        )
        terms = {"promises": PROMISES, "stores": ["db"], "backends": ["db"], "lease_s": 4 * is_brief, **terms}
        terrain = Terrain(NODES, 30, 30, **terms)
        options = ("kinds", ("kill", *kinds_of(move))), ("moves", (move,)), ("steps", "owners")
        spec = FaultSpec("random", for_ns=round(seconds * 1e9), options=options)
        event_loop.run(self._run(spec, workload, terrain), VirtualLoop)
        assert not self.active
        return self

    async def _run(self, spec, workload, terrain):
        def clock():
            return round(now_s() * 1e9)

        def record(*fields, **named):
            self.events.append(Event(len(self.events), clock(), *fields, **named))
            watch.see(self.events[-1])
            return self.events[-1]

        def signal(name):
            clients.notify(Event(0, 0, NEMESIS, "info", "signal", value={"name": name}))

        watch, load = ServiceWatch(NODES, CLIENTS), steady.Steady(workload, 1, 10**12)
        clients = Interpreter(connect=self.connect, nodes=NODES, threads=CLIENTS, record=record, clock=clock)
        load.follow_walk(trusts_leases=True, plays_scripts=False)
        watch.hurry, load.ordered.wake = load.hurry, partial(signal, steady.ORDERED)
        waits = ServiceWaits(terrain, watch, load, lambda *_: None)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(clients.run(load))
            await Walk(spec, 1, terrain, self, watch, load, waits, None, self.moves.append, load.ordered).run()
            signal(steady.FAULTS_OVER)

    def violated(self, claims=("mutual-exclusion", "told", "answers")):
        options = checker.Options(promises=PROMISES)
        return set(checker.check(checker.History.of(self.events), claims, options).violated)


def shard_of(key):
    return NODES[zlib.crc32(key.encode()) % len(NODES)]
