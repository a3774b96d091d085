"""Collects the evidence on whether a first holder's session had ended when a rival got its lock. The checker decides.

It works under any workload, because it only watches the history and postpones calls:

1. At the rival's grant, it examines the first holder's control lock (`control_locks`). No random fault begins.
2. The first holder's release waits until the rival has released. Other acquires of the key wait too.
3. Witnesses try the key through each node (`probes`). Then the holder releases, and they try again.

It never releases a lock that the workload may still use, since a script may be about what the first holder is told.
What a round or the workload has left held, `releases` gives up. Every wait is bounded, and only costs the evidence.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from checker.faults.traits import traits
from checker.history import Event
from checker.operations import Operation, is_answered, operation_of
from checker.witness_calls import Owner, owner_of
from cluster.concurrency import all_of
from fencepost.runs.witness.control_locks import ControlLocks
from fencepost.runs.witness.probes import CALL_S, RETRY_S, Probes
from workloads.behaviours.final_generator import per_thread_steps
from workloads.generators.client_state_machine import Step, names
from workloads.generators.generator import Generator, Op
from workloads.interpreter import Interpreter

#: How long a holder's release waits for the rival's, and the next fault for the holder's, beyond a hold.
RELEASE_S, HOLD_S_MAX = 3.0, 7.0
#: The longest that a key is kept from the workload, or a fault from the cluster.
EXAMINATION_S = 15.0
_POLL_S = 0.01


class _Stage(Enum):
    HELD = auto()
    SUPERSEDED = auto()
    EXAMINED = auto()
    MAY_RELEASE = auto()


@dataclass(slots=True, eq=False)
class _Hold:
    grant: Operation
    names: dict[str, Any]
    thread: int
    owner: Owner | None
    stage: _Stage = _Stage.HELD
    #: The search for the nodes that can be asked, which begins at the rival's grant.
    serving: asyncio.Task[list[str]] | None = None


class Witness:
    """Must `see` the events of clients and faults, and be asked whether it `admits` each call.

    `spared` returns the nodes that no fault hits now. A `scripted` workload's timing is left alone where possible.
    A rival may keep its lock for `hold_s`.
    """

    def __init__(
        self,
        clients: Interpreter,
        probes: Probes,
        controls: ControlLocks,
        spared: Callable[[], Sequence[str]],
        *,
        lanes: int = 1,
        scripted: bool = False,
        hold_s: float = 0,
    ) -> None:
        self._clients = clients
        self._probes = probes
        self._controls = controls
        self._spared = spared
        self._lanes = lanes
        self._scripted = scripted
        self._release_s = RELEASE_S + min(hold_s, HOLD_S_MAX)
        self._invokes: dict[int, Event] = {}
        self._holds: dict[str, list[_Hold]] = {}
        self._examined: list[_Hold] = []
        self._tasks: set[asyncio.Task[Any]] = set()
        self._failure: BaseException | None = None
        self._taking: set[Owner] = set()
        #: The position of the servers' latest fault, and the nodes that have granted a lock since.
        self._fault_at = -1
        self._served: set[str] = set()
        #: When (ns) each owner asked for its latest lock that was challenged after a fault.
        self._challenged: dict[Owner | None, int] = {}

    async def begin(self) -> None:
        await self._controls.begin(with_threads=self._lanes > 1)

    async def settled(self) -> None:
        """Wait until no overlap is being examined, for `EXAMINATION_S` at most."""
        await _until(lambda: not self._tasks, EXAMINATION_S, RETRY_S)

    def releases(self, busy: Collection[int] = ()) -> Generator:
        """Return the releases of the grants that still overlap, except those of the `busy` threads."""
        steps = []
        for holds in self._holds.values():
            if not any(hold.stage is _Stage.SUPERSEDED and hold.thread not in busy for hold in holds):
                continue
            for hold in (hold for hold in holds if hold.thread not in busy):
                caller = {name: hold.grant.value[name] for name in ("thread", "child") if name in hold.grant.value}
                steps.append((hold, Step("release", hold.grant.key, hold.names | caller)))
                self._start(self._released(hold))
        steps.sort(key=lambda step: -step[0].grant.end)
        return per_thread_steps([(hold.thread, step) for hold, step in steps])

    async def conclude(self, served: Sequence[int]) -> None:
        """Examine the remaining overlaps, and the control locks of the `served` clients. The workload must be over."""
        await self._clients.run(self.releases())
        await self.settled()
        owners = [owner for owner in self._controls.owners if owner.client in served]
        nodes = {owner: self._clients.node(owner.client) for owner in owners if owner in self._challenged}
        serving = await self._probes.serving(sorted(set(nodes.values()))) if nodes else []
        needed = {owner: self._challenged[owner] for owner, node in nodes.items() if node in serving}
        await all_of(self._controls.end(owner, needed.get(owner, -1)) for owner in owners)

    async def close(self) -> BaseException | None:
        """Stop all calls, and return the exception with which an examination has failed, if any."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CALL_S)
        return self._failure

    # ---- following the history

    def see(self, event: Event) -> None:
        if not isinstance(event.process, int):
            if (event.value or {}).get("action") == "inject" and traits(event.f).group != "clients":
                self._fault_at = event.index
                self._served.clear()
        elif event.f in ("acquire", "release"):
            if event.type == "invoke":
                self._invokes[event.process] = event
            else:
                self._completed(operation_of(event.process, self._invokes.pop(event.process), event), event)

    def _completed(self, call: Operation, completion: Event) -> None:
        thread = call.process % (len(self._clients.all_threads) * self._lanes)
        holds = self._holds.get(call.key, [])
        if call.f == "release":
            if (released := self._hold_of(call.key, call.value)) is not None:
                holds.remove(released)
            if not holds:
                self._holds.pop(call.key, None)
            return
        others = [hold for hold in holds if hold.thread != thread]
        for hold in others:
            if is_answered(call) and hold.grant.end < self._fault_at:
                self._challenged[hold.owner] = max(hold.grant.invoke.time, self._challenged.get(hold.owner, 0))
        if (grant := names(completion)) is None:
            return
        owner = owner_of(self._client(thread), call.value)
        self._holds[call.key] = [*holds, _Hold(call, grant, thread, owner)]
        if owner is not None:
            self._controls.note_grant(owner)
        if call.index > self._fault_at:
            self._served.add(self._clients.node(thread))
        for hold in others:
            if hold.stage is _Stage.HELD:
                self._superseded(hold, self._clients.node(thread))

    def _superseded(self, hold: _Hold, rival_node: str) -> None:
        hold.stage = _Stage.SUPERSEDED
        # The holder's node comes first: it is the likeliest to have the grant, and the first to see its release.
        nodes = sorted({rival_node, *self._served, *self._spared()})
        nodes.sort(key=lambda node: node != self._clients.node(hold.thread))
        hold.serving = self._start(self._probes.serving(nodes))
        self._start(self._examine_session(hold, hold.serving, rival_node))
        self._start(self._released(hold))

    # ---- postponing calls

    def admits(self, op: Op) -> bool:
        """Return whether the workload's call may start now. If not, the interpreter is woken when that may change."""
        if op.thread in self._controls.borrowed or (op.f == "acquire" and self._awaits_control(op)):
            return False
        if op.f == "acquire":
            return all(hold.grant.key != op.key for hold in self._examined)
        if op.f != "release" or (hold := self._hold_of(op.key, op.value)) is None:
            return True
        if hold.stage is _Stage.SUPERSEDED:
            hold.stage = _Stage.EXAMINED
            self._examined.append(hold)
            self._start(self._examine_grant(hold))
        elif hold.stage is _Stage.HELD:  # a grant during the release is no overlap
            hold.stage = _Stage.MAY_RELEASE
        return hold.stage is _Stage.MAY_RELEASE

    def _awaits_control(self, acquire: Op) -> bool:
        """Return whether a control lock is being taken for the acquire's owner. Begin that if it is due."""
        if (owner := owner_of(self._client(acquire.thread), acquire.value or {})) is None:
            return False
        self._controls.note_acquire(owner, acquire)
        if self._is_due_a_control(owner):
            self._taking.add(owner)
            self._start(self._take_control(owner))
        return owner in self._taking

    def _is_due_a_control(self, owner: Owner) -> bool:
        """Return whether the client needs a control lock, and can probably get one without delay."""
        has_had_faults = self._fault_at >= 0
        if owner in self._taking or (has_had_faults and self._clients.node(owner.client) not in self._served):
            return False
        return self._controls.is_due(owner, after_silence=has_had_faults and not self._scripted)

    async def _take_control(self, owner: Owner) -> None:
        try:
            await self._controls.take(owner)
        finally:
            self._taking.remove(owner)

    # ---- examinations

    async def _examine_session(self, hold: _Hold, serving: asyncio.Task[list[str]], rival_node: str) -> None:
        if hold.owner is not None and (nodes := await serving):
            node = rival_node if rival_node in nodes else nodes[0]  # if the session has ended, that node knows
            await self._controls.examine(hold.owner, hold.grant.invoke.time, node)

    async def _examine_grant(self, hold: _Hold) -> None:
        assert hold.serving is not None
        key = hold.grant.key
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(EXAMINATION_S):
                    if not await _until(lambda: self._is_alone(hold), self._release_s):
                        return
                    node = await self._probes.steady_refuser(key, await asyncio.shield(hold.serving))
                    hold.stage = _Stage.MAY_RELEASE
                    self._clients.wake()
                    if node is not None:
                        await self._released(hold)
                        await self._probes.is_freed(key, node)
        finally:
            hold.stage = _Stage.MAY_RELEASE
            self._examined.remove(hold)

    def _is_alone(self, hold: _Hold) -> bool:
        """Return whether all later grants of the key are released and examined, and no call on it is open."""
        key = hold.grant.key
        rivals = (other.grant for other in (*self._holds.get(key, ()), *self._examined))
        if any(rival.key == key and rival.end > hold.grant.end for rival in rivals):
            return False
        return all(invoke.key != key for invoke in self._invokes.values())

    async def _released(self, hold: _Hold) -> None:
        await _until(lambda: hold not in self._holds.get(hold.grant.key, ()), self._release_s)

    def _hold_of(self, key: str | None, release: dict[str, Any] | None) -> _Hold | None:
        number = (release or {}).get("grant")
        return next((hold for hold in self._holds.get(key or "", ()) if hold.names.get("grant") == number), None)

    def _client(self, thread: int) -> int:
        return thread % len(self._clients.all_threads)

    def _start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = asyncio.create_task(work, name="witness")
        self._tasks.add(task)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            self._failure = task.exception() or self._failure
        self._clients.wake()


async def _until(condition: Callable[[], bool], limit_s: float, interval_s: float = _POLL_S) -> bool:
    """Return whether the condition comes true within `limit_s`."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(limit_s):
            while not condition():
                await asyncio.sleep(interval_s)
    return condition()
