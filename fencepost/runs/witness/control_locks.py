"""Gives each client a lock that no workload asks for, so that the fate of its session can be seen.

A control lock speaks only for the grants that came after it. A client therefore takes one before the first fault, and
another whenever it may have a new session. It keeps the earlier ones for the grants that it already holds.

The calls borrow the client's main thread between two of the workload's calls.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass

from checker import Promises
from checker.faults.exemptions import lifetime_ns
from checker.faults.session_evidence import SAFE_SILENCE, shares_sessions
from checker.history import NEMESIS
from checker.witness_calls import TWO_LOCKS
from cluster.concurrency import all_of
from cluster.libraries.clients import LibraryClient, LibraryClients
from cluster.systems.base import NodeUnreachable, Outcome
from fencepost.runs.witness.probes import CALL_S, RETRY_S, Probes, RecordedCalls
from nemesis.faults.clients import client_name
from workloads.interpreter import Interpreter

#: The control locks of one client. Beyond this, it gives up its second oldest.
CONTROLS_MAX = 8


@dataclass(frozen=True, slots=True)
class _Control:
    key: str
    grant: Outcome
    granted_ns: int
    #: The lock ends with the process behind this.
    caller: LibraryClient


class ControlLocks:
    """The control locks of a run's clients, whose calls may take `timeout_s`."""

    def __init__(
        self,
        clients: Interpreter,
        processes: LibraryClients,
        calls: RecordedCalls,
        probes: Probes,
        promises: Promises,
        timeout_s: float,
    ) -> None:
        self._clients = clients
        self._processes = processes
        self._calls = calls
        self._probes = probes
        self._promises = promises
        self._timeout_s = timeout_s
        self._silence_ns = SAFE_SILENCE * lifetime_ns(promises, None)
        self._in_use = False
        self._controls: defaultdict[int, list[_Control]] = defaultdict(list)
        self._examining: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._granted_ns: dict[int, int] = {}
        self._failed_ns: dict[int, int] = {}
        self._doubted: set[int] = set()
        #: The keys of the control locks that were not found alive.
        self._spent: set[str] = set()
        #: The clients whose main threads must start no call of the workload.
        self.borrowed: set[int] = set()

    async def begin(self, *, with_threads: bool) -> None:
        """Give every client its first control lock, if a client can hold two locks and they share its session."""
        if not shares_sessions(self._promises, connections=1):
            return
        first, *others = self._clients.threads
        await self.take(first)
        if self._held(first):
            connections = await self._connections_for_two(first, thread=int(with_threads))
            self._calls.record(NEMESIS, "info", TWO_LOCKS, value={"connections": connections})
            self._in_use = connections is not None and shares_sessions(self._promises, connections)
        await (all_of(map(self.take, others)) if self._in_use else self._release_all(first))

    async def _connections_for_two(self, client: int, thread: int) -> int | None:
        key, node = next(self._calls.fresh_keys), self._clients.node(client)
        async with self._borrow(client) as caller:
            if caller is None:
                return None
            grant = await self._calls.acquire(caller.using(thread=thread), key, node, client)
            if grant.type != "ok":
                return None
            connections = self._processes.connection_count(client_name(client))
            await self._calls.release(caller.using(thread=thread), key, grant, node, client)
            return connections

    def note_grant(self, client: int) -> None:
        """Note that the client is in contact. After a long silence, that may be in a new session."""
        if self._is_silent(client):
            self._doubted.add(client)
        self._granted_ns[client] = self._calls.clock()

    def _is_silent(self, client: int) -> bool:
        return self._calls.clock() - self._granted_ns.get(client, 0) > self._silence_ns

    def is_due(self, client: int, *, after_silence: bool) -> bool:
        """Return whether the client has no control lock or, with `after_silence`, may have lost it."""
        if not self._in_use or client in self.borrowed or client in self._clients.calling_now():
            return False
        if client in self._failed_ns and self._calls.clock() - self._failed_ns[client] < self._silence_ns:
            return False
        if not (held := self._held(client)) or held[-1].key in self._spent:
            return True
        return after_silence and (client in self._doubted or self._is_silent(client))

    async def take(self, client: int) -> None:
        key = next(self._calls.fresh_keys)
        async with self._borrow(client) as caller:
            grant = await self._calls.acquire(caller, key, self._clients.node(client), client) if caller else None
            now = self._calls.clock()
            if caller is None or grant is None or grant.type != "ok":
                self._failed_ns[client] = now
                return
            self._granted_ns[client] = now
            self._doubted.discard(client)
            controls = self._controls[client] = [*self._held(client), _Control(key, grant, now, caller)]
            if len(controls) > CONTROLS_MAX:
                await self._release(client, controls[1])

    async def examine(self, client: int, asked_ns: int, node: str) -> None:
        """Find out through a serving node whether the session of a grant, requested at `asked_ns`, is still alive."""
        async with self._examining[client]:
            older = [control for control in self._held(client) if control.granted_ns <= asked_ns]
            if older and not await self._probes.steady_refuser(older[-1].key, [node]):
                self._spent.add(older[-1].key)

    async def end(self, client: int, *, examines: bool) -> None:
        """Release a client's control locks. If it `examines` them, first find the oldest that is still alive."""
        self._in_use = False
        node = self._clients.node(client)
        if examines and self._held(client) and await self._probes.serving([node]):
            for control in self._held(client):
                if await self._probes.steady_refuser(control.key, [node]):
                    break
        await self._release_all(client)

    async def _release_all(self, client: int) -> None:
        if self._held(client):
            async with self._borrow(client) as caller:
                for control in reversed(self._held(client)) if caller else ():
                    await self._release(client, control)

    async def _release(self, client: int, control: _Control) -> None:
        if control in self._held(client):
            self._controls[client].remove(control)
            await self._calls.release(control.caller, control.key, control.grant, self._clients.node(client), client)

    def _held(self, client: int) -> list[_Control]:
        return [control for control in self._controls[client] if not control.caller.gone]

    @contextlib.asynccontextmanager
    async def _borrow(self, client: int) -> AsyncIterator[LibraryClient | None]:
        """Reserve the client's main thread. Yield None if it is paused, dead or stays busy."""
        while client in self.borrowed:
            await asyncio.sleep(RETRY_S)
        self.borrowed.add(client)
        try:
            caller = await self._idle(client)
            yield caller
            if caller is not None and caller.is_hung:
                # Its locks end with its process, which the history must show first.
                self._clients.mark_killed([client])
                await caller.close()
        finally:
            self.borrowed.remove(client)
            self._clients.wake()

    async def _idle(self, client: int) -> LibraryClient | None:
        with contextlib.suppress(NodeUnreachable, TimeoutError):
            async with asyncio.timeout(CALL_S):
                while client in self._clients.calling_now():
                    await asyncio.sleep(RETRY_S)
            if client not in self._clients.frozen():
                return await self._processes.connect(client_name(client), self._timeout_s)
        return None
