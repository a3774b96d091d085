"""Gives each client a lock that no workload asks for, so that the fate of its session can be seen.

A control lock speaks only for the grants that came after it. A client therefore takes one before the first fault, and
another whenever it may have a new session. It keeps the earlier ones for the grants that it already holds.

Each further instance of a client's adapter has its own. The calls borrow the thread that first used the instance,
between two of the workload's calls.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import NamedTuple

from checker import Promises
from checker.faults.exemptions import lifetime_ns
from checker.faults.session_evidence import SAFE_SILENCE, shares_sessions
from checker.history import NEMESIS
from checker.witness_calls import TWO_LOCKS, Answer, Owner
from cluster.concurrency import all_of
from cluster.libraries.clients import LibraryClient, LibraryClients
from cluster.systems.base import NodeUnreachable, Outcome
from fencepost.runs.witness.probes import CALL_S, RETRY_S, Probes, RecordedCalls
from nemesis.faults.clients import client_name
from workloads.generators.generator import Op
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


class _Lane(NamedTuple):
    """A thread's number in the interpreter, and in its client's process."""

    thread: int
    in_process: int = 0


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
        self._controls: defaultdict[Owner, list[_Control]] = defaultdict(list)
        self._examining: defaultdict[Owner, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._granted_ns: dict[Owner, int] = {}
        self._failed_ns: dict[Owner, int] = {}
        self._doubted: set[Owner] = set()
        #: The keys of the control locks that were found gone.
        self._spent: set[str] = set()
        self._lanes = {Owner(client): _Lane(client) for client in clients.all_threads}
        #: The threads that must start no call of the workload.
        self.borrowed: set[int] = set()

    async def begin(self, *, with_threads: bool) -> None:
        """Give every client its first control lock, if a client can hold two locks and they share its session."""
        if not shares_sessions(self._promises, connections=1):
            return
        first, *others = self._lanes
        await self.take(first)
        if self._held(first):
            connections = await self._connections_for_two(first, thread=int(with_threads))
            self._calls.record(NEMESIS, "info", TWO_LOCKS, value={"connections": connections})
            self._in_use = connections is not None and shares_sessions(self._promises, connections)
        await (all_of(map(self.take, others)) if self._in_use else self._release_all(first))

    async def _connections_for_two(self, owner: Owner, thread: int) -> int | None:
        key, node = next(self._calls.fresh_keys), self._clients.node(owner.client)
        async with self._borrow(owner) as caller:
            if caller is None:
                return None
            grant = await self._calls.acquire(caller.using(thread=thread), key, node, owner)
            if grant.type != "ok":
                return None
            connections = self._processes.connection_count(client_name(owner.client))
            await self._calls.release(caller.using(thread=thread), key, grant, node, owner)
            return connections

    @property
    def owners(self) -> list[Owner]:
        return [owner for owner in list(self._controls) if self._held(owner)]

    def note_acquire(self, owner: Owner, acquire: Op) -> None:
        self._lanes.setdefault(owner, _Lane(acquire.thread, (acquire.value or {}).get("thread", 0)))

    def note_grant(self, owner: Owner) -> None:
        """Note that the client is in contact. After a long silence, that may be in a new session."""
        if self._is_silent(owner):
            self._doubted.add(owner)
        self._granted_ns[owner] = self._calls.clock()

    def _is_silent(self, owner: Owner) -> bool:
        return self._calls.clock() - self._granted_ns.get(owner, 0) > self._silence_ns

    def is_due(self, owner: Owner, *, after_silence: bool) -> bool:
        """Return whether the client has no control lock or, with `after_silence`, may have lost it."""
        thread = self._lanes[owner].thread
        if not self._in_use or thread in self.borrowed or thread in self._clients.calling_now():
            return False
        if owner in self._failed_ns and self._calls.clock() - self._failed_ns[owner] < self._silence_ns:
            return False
        if not (held := self._held(owner)) or held[-1].key in self._spent:
            return True
        return after_silence and (owner in self._doubted or self._is_silent(owner))

    async def take(self, owner: Owner) -> None:
        key = next(self._calls.fresh_keys)
        async with self._borrow(owner) as caller:
            node = self._clients.node(owner.client)
            grant = await self._calls.acquire(self._in_lane(caller, owner), key, node, owner) if caller else None
            now = self._calls.clock()
            if caller is None or grant is None or grant.type != "ok":
                self._failed_ns[owner] = now
                return
            self._granted_ns[owner] = now
            self._doubted.discard(owner)
            controls = self._controls[owner] = [*self._held(owner), _Control(key, grant, now, caller)]
            if len(controls) > CONTROLS_MAX:
                await self._release(owner, controls[1])

    async def examine(self, owner: Owner, asked_ns: int, node: str) -> None:
        """Find out through a serving node whether the session of a grant, requested at `asked_ns`, is still alive."""
        async with self._examining[owner]:
            older = [control for control in self._held(owner) if control.granted_ns <= asked_ns]
            if not older or older[-1].key in self._spent:
                return
            answer = await self._probes.ask(older[-1].key, node)
            if answer is Answer.OK:
                self._spent.add(older[-1].key)
            elif answer is Answer.REFUSED:
                await self._probes.keeps_refusing(older[-1].key, node)

    async def end(self, owner: Owner, needed_by_ns: int) -> None:
        """Release the owner's control locks. First find the oldest live one that it had by `needed_by_ns`."""
        self._in_use = False
        node = self._clients.node(owner.client)
        for control in self._held(owner):
            if control.granted_ns > needed_by_ns:
                break
            if control.key not in self._spent and await self._probes.steady_refuser(control.key, [node]):
                break
        await self._release_all(owner)

    async def _release_all(self, owner: Owner) -> None:
        if self._held(owner):
            async with self._borrow(owner) as caller:
                for control in reversed(self._held(owner)) if caller else ():
                    await self._release(owner, control)

    async def _release(self, owner: Owner, control: _Control) -> None:
        if control in self._held(owner):
            self._controls[owner].remove(control)
            caller = self._in_lane(control.caller, owner)
            await self._calls.release(caller, control.key, control.grant, self._clients.node(owner.client), owner)

    def _in_lane(self, caller: LibraryClient, owner: Owner) -> LibraryClient:
        return caller.using(thread=self._lanes[owner].in_process, instance=owner.instance) if owner.instance else caller

    def _held(self, owner: Owner) -> list[_Control]:
        return [control for control in self._controls[owner] if not control.caller.gone]

    @contextlib.asynccontextmanager
    async def _borrow(self, owner: Owner) -> AsyncIterator[LibraryClient | None]:
        """Reserve the owner's thread. Yield None if it is paused, dead or stays busy."""
        while self._lanes[owner].thread in self.borrowed:
            await asyncio.sleep(RETRY_S)
        self.borrowed.add(self._lanes[owner].thread)
        try:
            caller = await self._idle(owner)
            yield caller
            if caller is not None and caller.is_hung:
                # Its locks end with its process, which the history must show first.
                self._clients.mark_killed([owner.client])
                await caller.close()
        finally:
            self.borrowed.remove(self._lanes[owner].thread)
            self._clients.wake()

    async def _idle(self, owner: Owner) -> LibraryClient | None:
        with contextlib.suppress(NodeUnreachable, TimeoutError):
            async with asyncio.timeout(CALL_S):
                while self._lanes[owner].thread in self._clients.calling_now():
                    await asyncio.sleep(RETRY_S)
            if self._lanes[owner].thread not in self._clients.frozen():
                return await self._processes.connect(client_name(owner.client), self._timeout_s)
        return None
