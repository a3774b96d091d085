"""The keepers against locks of each form, in virtual time. Only one node loses its grants, once it serves again."""

import asyncio
import itertools
from collections import defaultdict

import pytest

from checker import Promises
from checker.history import NEMESIS, Event
from cluster import places
from cluster.systems.base import Outcome
from tests.workloads.virtual import S
from workloads.generators.combinators import idle
from workloads.interpreter import Interpreter
from workloads.keepers import KeeperPlan, Keepers
from workloads.spec import WorkloadSpec

NODES = "n1", "n2", "n3"
SPEC = WorkloadSpec("mutex", 1, 1, 1.0, 2000, (0, 0), timeout_ms=20_000)
FORMS = {
    "lease": (Promises(), False),
    "session": (Promises(lease="session"), False),
    "blocking": (Promises(lease="session"), True),
    "blocking lease": (Promises(), True),
    "semaphore": (Promises(permits=2), False),
}


def now():
    return asyncio.get_running_loop().time()


class Service:
    def __init__(self, permits, blocks, forgetful):
        self.permits, self.blocks, self.forgetful = permits, blocks, forgetful
        self.holders = defaultdict(dict)
        self.tokens = itertools.count(1)
        self.struck = self.back = -1
        #: The faults after which a lock was granted once too often, and the longest hold and wait.
        self.shown = set()
        self.held_s = self.waited_s = 0

    async def connect(self, node, thread):
        return Client(self, node)


class Client:
    def __init__(self, service, node):
        self.service, self.node = service, node

    async def acquire(self, key, lease_ms, wait_ms):
        service, holders, began = self.service, self.service.holders[key], now()
        await asyncio.sleep(0.01)
        if self.node == service.forgetful and now() < service.back:
            return Outcome("info", error="timeout")
        if self.node == service.forgetful and sum(at < service.struck for at in holders.values()) >= service.permits:
            service.shown.add(service.struck)
        else:
            while len(holders) >= service.permits:
                if not service.blocks:
                    return Outcome("fail", error="held")
                await asyncio.sleep(0.05)
                service.waited_s = max(service.waited_s, now() - began)
        holders[token := next(service.tokens)] = now()
        return Outcome("ok", {"token": token})

    async def release(self, key, token):
        self.service.held_s = max(self.service.held_s, now() - self.service.holders[key].pop(token))
        return Outcome("ok")

    async def close(self):
        pass


def run(form, forgetful, starts_s):
    """Return the service after faults of 3 s, of which the last lasts until the time limit."""
    promises, blocks = FORMS[form]
    service = Service(promises.permits, blocks, forgetful)

    def clock():
        return round(now() * S)

    def record(*fields, **named):
        return Event(0, clock(), *fields, **named)

    async def main():
        clients = Interpreter(connect=service.connect, nodes=NODES, threads=6, keepers=5, record=record, clock=clock)
        plan = KeeperPlan(range(1, 3), range(3, 6), 60_000, (), promises)
        keepers = Keepers(idle((starts_s[-1] + 3) * S), SPEC, plan, 0, clients.node)
        load, origin = asyncio.create_task(clients.run(keepers)), now()
        for start_s in starts_s:
            await asyncio.sleep(origin + start_s - now())
            assert (list(clients.threads), clients.holding()) == ([0], set()), "a fault could choose a keeper"
            service.struck, service.back = now(), now() + 5
            keepers.see_fault(record(NEMESIS, "info", "kill", value={"fault": "f", "action": "inject"}))
            await asyncio.sleep(3)
            keepers.see_fault(record(NEMESIS, "info", "kill", value={"fault": "f", "action": "healed"}))
        await load
        await clients.run(keepers.conclusion(NODES, clock()))

    with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
        runner.run(main())
    return service


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("node", NODES)
def test_each_fault_meets_a_lock_that_is_then_asked_for_through_every_node(form, node):
    assert len(run(form, node, (2, 12, 22)).shown) == 3


@pytest.mark.parametrize("form", FORMS)
def test_no_lock_outlives_its_lease_or_the_run_and_no_waiter_hangs(form):
    service = run(form, None, (2, 70, 74))
    assert 3 < service.held_s < 60
    assert service.waited_s < 5
    assert not any(service.holders.values())
