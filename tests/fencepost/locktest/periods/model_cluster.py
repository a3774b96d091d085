"""Runs a search's periods on a model of a Raft cluster, in virtual time.

The walk, the workload, the final phase and the rules are the real ones. A subclass of `Model` has one defect.
"""

import asyncio
import contextlib
import itertools
import math
import random
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import SimpleNamespace
from unittest import mock

from checker.history import NEMESIS, Event, HistoryWriter
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import Outcome
from fencepost.runs import event_loop
from fencepost.runs.final_phase import FinalPhase
from fencepost.runs.walk_driver import WalkDriver
from nemesis.injector import Fault
from tests.fencepost.locktest import second_opinion
from workloads import kinds
from workloads.interpreter import Interpreter
from workloads.scripted_steps import SIGNAL

NODES = "n1", "n2", "n3"
#: Slow calls keep the histories short.
CALL_S = 0.4
#: The faults under which a node of the model keeps serving.
HARMLESS = "delay", "disk-slow", "reset"
ERROR = Outcome("info", error="raised OSError: unavailable")


class Model:
    """A correct cluster. An election takes one to two timeouts, and extends every lease by one, as in etcd."""

    timeout_s = 1
    has_probe = True
    #: Whether its adapter offers `renew`, and `held`.
    renews = asks = False
    lease = "ends"

    def __init__(self, number):
        #: Its place among the clusters of the search.
        self.number = number
        self.draws = random.Random(number)
        self.leader, self.term, self.election_s = "n1", 1, math.inf
        self.faults, self.locks, self.tokens = {}, {}, itertools.count(1)
        self.origin_s = 0
        self.record = None

    @property
    def now_s(self):
        return self.origin_s + asyncio.get_running_loop().time()

    def is_up(self, node):
        return not any(node in nodes for nodes in self.faults.values())

    def serves(self, node, client):
        return self.leader is not None and self.is_up(node)

    def expiry_s(self, lease_s):
        return self.now_s + max(lease_s, 1.5 * self.timeout_s)

    def healed(self, fault):
        pass

    def elected(self):
        pass

    async def probe(self):
        """Return the value of the event `ready`. A port may be open although no lock is granted."""
        return {"seconds": 0}

    async def elect(self):
        while True:
            up = list(filter(self.is_up, NODES))
            if len(up) < 2:
                self.leader, self.election_s = None, math.inf
            elif self.leader not in up and self.election_s == math.inf:
                self.leader, self.election_s = None, self.now_s + self.timeout_s * self.draws.uniform(1, 2)
            elif self.now_s >= self.election_s:
                self.leader, self.term, self.election_s = self.draws.choice(up), self.term + 1, math.inf
                for lock in self.locks.values():
                    lock.end_s = max(lock.end_s, self.expiry_s(lock.lease_s) + self.timeout_s)
                self.elected()
                self.report_leader()
            await asyncio.sleep(0.1)

    def report_leader(self):
        if self.has_probe and self.leader:
            self.record(NEMESIS, "info", "leader", value={"node": self.leader, "term": self.term})

    async def inject(self, planned):
        spec = planned.spec
        fault = Fault(planned.id, spec.fault, tuple(spec.target), {}, spec, "")
        self.faults[fault.id] = () if fault.kind in HARMLESS else fault.targets
        await self.report(fault, "inject", "injected")
        return fault

    async def heal(self, fault):
        await self.report(fault, "heal", "healed")
        del self.faults[fault.id]
        self.healed(fault)

    async def report(self, fault, *actions):
        for action in actions:
            value = {"fault": fault.id, "action": action, "targets": list(fault.targets), "evidence": "seen"}
            self.record(NEMESIS, "info", fault.kind, value=value)
            await asyncio.sleep(0.1)

    async def acquire(self, node, client, key, lease_ms, wait_ms):
        deadline_s = self.now_s + wait_ms / 1000
        while True:
            await asyncio.sleep(CALL_S)
            if not self.serves(node, client):
                return ERROR
            if key not in self.locks or self.locks[key].end_s < self.now_s:
                lease_s, token = lease_ms / 1000, next(self.tokens)
                self.locks[key] = SimpleNamespace(token=token, lease_s=lease_s, end_s=self.expiry_s(lease_s))
                return Outcome("ok", {"token": token, "grant": token})
            if self.now_s >= deadline_s:
                return Outcome("fail", error="held")

    async def release(self, node, client, key, token):
        await asyncio.sleep(CALL_S)
        if not self.serves(node, client):
            return ERROR
        if key not in self.locks or self.locks[key].token != token:
            return Outcome("fail", error="not-held")
        del self.locks[key]
        return Outcome("ok")

    async def renew(self, node, client, key, token, lease_ms):
        await asyncio.sleep(CALL_S)
        if not self.serves(node, client):
            return ERROR
        if key not in self.locks or self.locks[key].token != token or self.locks[key].end_s < self.now_s:
            return Outcome("fail", error="not-held")
        self.locks[key].end_s = self.expiry_s(lease_ms / 1000)
        return Outcome("ok")

    async def lost(self, node, client, key, token):
        await asyncio.sleep(CALL_S)
        if not self.serves(node, client):
            return ERROR
        is_held = key in self.locks and self.locks[key].token == token and self.now_s <= self.locks[key].end_s
        return Outcome("fail", error="held") if is_held else Outcome("ok")

    async def connect(self, node, client):
        calls = {name: partial(getattr(self, name), node, client) for name in ("acquire", "release", "renew", "lost")}
        return SimpleNamespace(**calls, close=partial(asyncio.sleep, 0))

    async def period(self, scenario, folder, earlier, cut_off_s=None):
        """Record a period, as the phases of a run do. The end of the search may cut it off."""
        loop = asyncio.get_running_loop()
        self.origin_s -= loop.time()
        started_s = loop.time()

        def clock():
            return round((loop.time() - started_s) * 1e9)

        elections = asyncio.create_task(self.elect())
        with contextlib.closing(HistoryWriter(folder.history, clock)) as writer, contextlib.suppress(TimeoutError):
            for one in earlier:
                writer.append(
                    one.process, one.type, one.f, key=one.key, value=one.value, error=one.error, node=one.node
                )
            async with asyncio.timeout(cut_off_s):
                await self.phases(scenario, writer.append, clock, earlier)
        elections.cancel()
        self.origin_s = self.now_s

    async def phases(self, scenario, record, clock, earlier):
        threads = scenario.workload.clients
        driver = WalkDriver(scenario, scenario.nemesis[0], NODES, record) if scenario.nemesis else None
        record = self.record = driver.record if driver else record
        final = FinalPhase(scenario, record, SimpleNamespace(discard=mock.AsyncMock()), earlier)
        clients = Interpreter(connect=self.connect, nodes=NODES, threads=threads, record=final.record, clock=clock)
        workload = kinds.build(scenario.workload, scenario.seed, scenario.time_limit_ns)
        if driver:
            driver.direct(workload.main, earlier)

        def signal(name):
            clients.notify(Event(0, 0, NEMESIS, "info", SIGNAL, value={"name": name}))

        record(NEMESIS, "info", "phase", value={"name": "main", "clients": threads, "nodes": len(NODES)})
        self.report_leader()
        walk = asyncio.create_task(
            driver.run(self, signal, SimpleNamespace(processes=None)) if driver else asyncio.sleep(0)
        )
        try:
            await clients.run(workload.main)
        finally:
            walk.cancel()
        record(NEMESIS, "info", "phase", value={"name": "recovery"})
        record(NEMESIS, "info", "ready", value=await self.probe())
        record(NEMESIS, "info", "phase", value={"name": "final"})
        await final.run(clients, range(threads), None)
        record(NEMESIS, "info", "phase", value={"name": "end"})


def workers(model, noticed, cut_off=None):
    """Return a replacement for `worker.started`. The set `noticed` gets the kinds of item of the second opinion.

    `cut_off` has the end of a period's name, and how many seconds into that period the search ends.
    """
    numbers = itertools.count(1)

    @contextlib.asynccontextmanager
    async def started(*_):
        cluster = model(next(numbers))

        async def record(scenario, folder, earlier):
            limit_s = cut_off[1] if cut_off and scenario.name.endswith(cut_off[0]) else None
            with ThreadPoolExecutor(1) as pool:  # a thread runs only one event loop
                pool.submit(event_loop.run, cluster.period(scenario, folder, earlier, limit_s), VirtualLoop).result()
            patience_s = scenario.recovery_ns / 1e9
            items = second_opinion.read(folder.history, permits=1, expires=True, tokens=True, patience_s=math.inf)
            items += second_opinion.read_silences(folder.history, patience_s=patience_s)
            noticed.update(item.kind for item in items)
            if limit_s is not None:
                raise asyncio.CancelledError

        yield SimpleNamespace(start=mock.AsyncMock(), record=record)

    return started
