"""Tries a key through chosen nodes, from processes that belong to no workload, and records each call.

`checker.faults.live_grants` has the rules that these calls must satisfy. A witness's process starts when it is first
needed. It is ended whenever it may have left an entry behind, which then expires with its session.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence

from checker.bounds import RELEASED_NS
from checker.error_reasons import HELD, NOT_HELD
from checker.history import NEMESIS
from checker.witness_calls import WITNESS, Answer, Owner, Report
from cluster.libraries.clients import LibraryClient, LibraryClients
from cluster.systems.base import NodeUnreachable, Outcome
from workloads.op_dispatch import Recorder

#: The limit of one call, and how much longer than the first node the others may take to serve.
CALL_S = 3.0
#: For a witness to start and get its first lock, on a busy machine.
START_S = 8.0
RETRY_S = 0.1
#: A node that lags must have had the time to catch up between its first refusal and its last.
REFUSAL_INTERVAL_S = 2 * RELEASED_NS / 1e9


class RecordedCalls:
    """Makes calls beside the workload, and records them as `checker.witness_calls` describes."""

    def __init__(self, record: Recorder, clock: Callable[[], int], key_prefix: str, lease_ms: int) -> None:
        self.record = record
        self.clock = clock
        self._lease_ms = lease_ms
        # An earlier run with the same seed may have left its locks on these servers.
        tag = uuid.uuid4().hex[:8]
        self.fresh_keys = (f"{key_prefix}w{tag}-{number}" for number in itertools.count(1))

    async def acquire(self, caller: LibraryClient, key: str, node: str, owner: Owner | None = None) -> Outcome:
        return await self._recorded("acquire", caller.acquire(key, self._lease_ms, 0), key, node, owner)

    async def release(
        self, caller: LibraryClient, key: str, grant: Outcome, node: str, owner: Owner | None = None
    ) -> Outcome:
        return await self._recorded("release", caller.release(key, (grant.value or {})["grant"]), key, node, owner)

    async def _recorded(self, f: str, call: Awaitable[Outcome], key: str, node: str, owner: Owner | None) -> Outcome:
        began = self.clock()
        outcome = Outcome("info")
        try:
            outcome = await call
        finally:
            report = Report(f, answer_of(outcome), began, *(owner or ()))
            self.record(NEMESIS, "info", WITNESS, key=key, node=node, value=report.to_value())
        return outcome


def answer_of(outcome: Outcome) -> Answer:
    if outcome.type == "ok":
        return Answer.OK
    return Answer.REFUSED if outcome.error in (HELD, NOT_HELD) else Answer.ERROR


class Probes:
    """The witnesses of a run. `names` has the name of each node's client process."""

    def __init__(self, processes: LibraryClients, names: Mapping[str, str], calls: RecordedCalls) -> None:
        self._processes = processes
        self._names = names
        self._calls = calls
        self._in_use = {node: asyncio.Lock() for node in names}

    async def serving(self, nodes: Sequence[str]) -> list[str]:
        """Return those of the nodes that grant a fresh key. A call to another could block the key in question."""
        waits = {node: asyncio.create_task(self._await_service(node)) for node in nodes}
        try:
            first, _ = await asyncio.wait(waits.values(), timeout=START_S, return_when=asyncio.FIRST_COMPLETED)
            done, _ = await asyncio.wait(waits.values(), timeout=CALL_S if first else 0)
            return [wait.result() for wait in waits.values() if wait in done]
        finally:
            for wait in waits.values():
                wait.cancel()
            await asyncio.wait(waits.values())

    async def _await_service(self, node: str) -> str:
        while not await self._is_current(node):
            await asyncio.sleep(RETRY_S)
        return node

    async def _is_current(self, node: str) -> bool:
        return await self.ask(next(self._calls.fresh_keys), node) is Answer.OK

    async def steady_refuser(self, key: str, nodes: Sequence[str]) -> str | None:
        """Try the key through each node, and return the first that refuses it and keeps doing so, if any."""
        refusing = [node for node in nodes if await self.ask(key, node) is Answer.REFUSED]
        return refusing[0] if refusing and await self.keeps_refusing(key, refusing[0]) else None

    async def keeps_refusing(self, key: str, node: str) -> bool:
        if not await self._is_current(node) or await self.ask(key, node) is not Answer.REFUSED:
            return False
        await asyncio.sleep(REFUSAL_INTERVAL_S)
        return await self.ask(key, node) is Answer.REFUSED

    async def is_freed(self, key: str, node: str) -> bool:
        """Return whether the key is granted now, and again after that release, which rules out a lock delay."""
        for _ in range(2):
            if await self.ask(key, node, last=True) is not Answer.OK:
                return False
        return True

    async def ask(self, key: str, node: str, *, last: bool = False) -> Answer:
        """Try the key once, and release it at once. After a `last` refusal, the witness's own entry may be at fault."""
        async with self._in_use[node]:
            with contextlib.suppress(NodeUnreachable):  # the process is starting
                caller = await self._processes.connect(self._names[node], CALL_S)
                answer = Answer.ERROR
                try:
                    answer = await self._try(caller, key, node)
                finally:
                    if answer is Answer.ERROR or (last and answer is Answer.REFUSED):
                        caller.kill_on_close()
                    await caller.close()
                return answer
        return Answer.ERROR

    async def _try(self, caller: LibraryClient, key: str, node: str) -> Answer:
        grant = await self._calls.acquire(caller, key, node)
        if grant.type == "ok" and answer_of(await self._calls.release(caller, key, grant, node)) is Answer.ERROR:
            return Answer.ERROR
        return answer_of(grant)
