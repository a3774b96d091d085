"""Floods a node that has just left with writes, from the threads of one process.

An adapter need not be safe for threads, so no answer is believed, and no call enters the history. Nothing else ever
asks for the keys. Events record how many calls the node had in flight, and how many were granted in the end.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import uuid
from collections.abc import Callable, Mapping

from checker import Promises
from checker.history import NEMESIS
from cluster.errors import PlaceError
from cluster.libraries.clients import LibraryClients
from cluster.systems.base import NodeUnreachable, Outcome
from fencepost.scenario import Scenario, adapters
from nemesis import kinds
from nemesis.walk.decks import DECKS

#: The event, and the fields of its value besides `node`.
FLOOD, IN_FLIGHT, GRANTED = "flood", "in_flight", "granted"
#: For how long the calls stay open after their node's return. A server may drop those whose client has gone.
LINGER_S = 1.0

logger = logging.getLogger(__name__)


def is_possible(scenario: Scenario) -> bool:
    adapter = adapters.for_scenario(scenario)
    return adapter is not None and "thread" in adapter.usages()


def is_needed(scenario: Scenario) -> bool:
    steps = (str(dict(spec.options).get("steps", kinds.MIXED)) for spec in scenario.nemesis if spec.is_walk)
    return any(DECKS[name].deals_situations or name == kinds.RACES for name in steps) and is_possible(scenario)


class Floods:
    """A `nemesis.walk.load.Floods`. `names` has each node's client process. `aclose` must follow."""

    def __init__(
        self, scenario: Scenario, processes: LibraryClients, names: Mapping[str, str], record: Callable[..., object]
    ) -> None:
        self._workload = scenario.workload
        self._processes = processes
        self._names = names
        self._record = record
        # Each adapter would open a session, which servers limit, and which a node that has left cannot grant.
        self._shares_adapter = (adapters.promises(scenario) or Promises()).lease == "session"
        tag = uuid.uuid4().hex[:8]
        self._keys = (f"{scenario.workload.prefix}f{tag}-{number}" for number in itertools.count(1))
        self._calls: dict[str, list[asyncio.Task[Outcome]]] = {}
        #: The task that last began to start each node's process.
        self._starts: dict[str, asyncio.Task[None]] = {}
        for node in names:
            self._starts[node] = asyncio.create_task(self._start(node))

    async def _start(self, node: str) -> None:
        try:
            await self._processes.restart([self._names[node]])
        except PlaceError as problem:  # the history then shows no flood
            logger.warning("%s", problem)

    async def ready(self, node: str) -> None:
        if node in self._starts:
            await self._starts[node]

    def send(self, node: str, count: int) -> None:
        if node in self._names:
            self._calls[node] = [asyncio.create_task(self._acquire(node, thread)) for thread in range(1, count + 1)]

    async def _acquire(self, node: str, thread: int) -> Outcome:
        with contextlib.suppress(NodeUnreachable):
            caller = await self._processes.connect(self._names[node], self._workload.timeout_ms / 1000)
            caller.using(thread=thread, instance=0 if self._shares_adapter else thread, silent=True)
            return await caller.acquire(next(self._keys), self._workload.lease_ms, 0)
        return Outcome("fail")

    def ebb(self, node: str) -> None:
        if calls := self._calls.pop(node, None):
            in_flight = sum(not call.done() or call.result().type == "info" for call in calls)
            self._record(NEMESIS, "info", FLOOD, value={"node": node, IN_FLIGHT: in_flight})
            self._starts[node] = asyncio.create_task(self._end(node, calls))

    async def _end(self, node: str, calls: list[asyncio.Task[Outcome]]) -> None:
        """Replace the process, which closes its connections."""
        try:
            done, _ = await asyncio.wait(calls, timeout=LINGER_S)
        finally:
            for call in calls:
                call.cancel()
        if granted := sum(call.result().type == "ok" for call in done):
            self._record(NEMESIS, "info", FLOOD, value={"node": node, GRANTED: granted})
        await self._start(node)

    async def aclose(self) -> None:
        tasks = [*self._starts.values(), *itertools.chain(*self._calls.values())]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        await self._processes.kill([name for name in self._names.values() if self._processes.process(name)])
