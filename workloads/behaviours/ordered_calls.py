"""Lets a walk of faults make single calls through the clients of `steady`, and await their answers.

This is the `Calls` of `nemesis.walk.load`. A grant is the event that completed its acquire. The workload neither renews
nor releases it until the walk hands it over, so the walk decides what each node has to write.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from checker.claims.waits import has_worked
from checker.history import Event
from workloads.behaviours.read_back import MUST_BE_FREE
from workloads.behaviours.steady_client import Client, Hold
from workloads.generators.client_state_machine import names
from workloads.generators.generator import Op
from workloads.script_thread_mapping import STEP
from workloads.spec import WorkloadSpec


@dataclass(slots=True, eq=False)
class _Order:
    f: str
    key: str
    value: dict[str, Any]
    #: Cancelled if the walk no longer waits. A call that has begun still ends.
    answer: asyncio.Future[Event | None] = field(default_factory=asyncio.Future)


class OrderedCalls:
    def __init__(self, spec: WorkloadSpec, clients: Sequence[Client], fresh: Iterator[str]) -> None:
        self._spec = spec
        self._clients = clients
        self._fresh = fresh
        self.lease_s = spec.lease_ms / 1000
        #: Makes the interpreter poll the workload.
        self.wake: Callable[[], object] = lambda: None
        #: The acquires by node, and the other calls by their holder's thread.
        self._queues: defaultdict[str | int | None, list[_Order]] = defaultdict(list)
        self._open: dict[int, _Order] = {}
        self._grants: dict[tuple[int, str], Event] = {}

    def new_key(self) -> str:
        return next(self._fresh)

    def clients_at(self, node: str) -> int:
        return sum(client.node == node for client in self._clients)

    async def acquire(self, node: str, key: str, *, must_be_free: bool = False) -> Event | None:
        terms = {"lease_ms": self._spec.lease_ms, "wait_ms": 0, **({STEP: MUST_BE_FREE} if must_be_free else {})}
        return await self._order(node, _Order("acquire", key, terms))

    async def use(self, grant: Event, f: str, leases: int = 1) -> Event | None:
        thread, key = int(grant.process) % len(self._clients), str(grant.key)
        if f not in ("release", *self._spec.asks) or self._grants.get((thread, key)) is not grant:
            return None
        terms = {"lease_ms": leases * self._spec.lease_ms} if f == "renew" else {}
        return await self._order(thread, _Order(f, key, (names(grant) or {}) | terms))

    async def _order(self, caller: str | int, order: _Order) -> Event | None:
        self._queues[caller].append(order)
        self.wake()
        return await order.answer

    def hand_over(self) -> None:
        for thread, key in list(self._grants):
            call = self._open.get(thread)
            if call is None or (call.f, call.key) != ("release", key):  # otherwise its answer decides
                self._hand_over(self._clients[thread], key)
        self.wake()

    def _hand_over(self, client: Client, key: str) -> None:
        if (grant := self._grants.pop((client.thread, key), None)) is not None:
            client.holds.append(Hold(key, names(grant) or {}, grant.time, grant.time, release_ns=0))

    # What the workload calls

    def take(self, client: Client) -> Op | None:
        """Return the client's next ordered call, if it has one."""
        for queue in (self._queues[client.thread], self._queues[client.node]):
            for order in list(queue):
                holds = (client.thread, order.key) in self._grants
                if order.f == "acquire" and (holds or client.hold_of(order.key)):
                    continue  # the lock may be reentrant
                queue.remove(order)
                if order.answer.cancelled():
                    continue
                if order.f == "acquire" or holds:
                    self._open[client.thread] = order
                    return Op(client.thread, order.f, order.key, order.value)
                order.answer.set_result(None)
        return None

    def complete(self, client: Client, event: Event) -> bool:
        """Take the end of a client's call, and return whether that was an ordered one."""
        if (order := self._open.pop(client.thread, None)) is None:
            return False
        if names(event) is not None:
            self._grants[client.thread, order.key] = event
        elif order.f == "release" and has_worked(event):
            self.forget(client, order.key)
        if not order.answer.cancelled():
            order.answer.set_result(event)
        elif order.f in ("acquire", "release"):
            self._hand_over(client, order.key)
        return True

    def forget(self, client: Client, key: str) -> None:
        self._grants.pop((client.thread, key), None)
