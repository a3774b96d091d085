"""Client faults: pauses, and partitions from the nodes.

A paused client breaks naive locks: its lease expires, another client acquires the lock, and the first resumes believing
that it still holds it. In the history, a paused client neither starts operations nor sees replies until it is resumed.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Protocol

from checker.faults.fault_scope import PEERS
from cluster.libraries.client_process import ClientProcess
from cluster.libraries.clients import LibraryClients
from cluster.places.base import CutsClients, Place, ProcessState
from nemesis.faults.link_probes import HEAL_BUDGET_S, PASS_TIMEOUT_S, until_healed
from nemesis.injector import Fault, Inapplicable, Skipped
from nemesis.kinds import CLIENT_PARTITION, CLIENT_PAUSE
from nemesis.partition_shapes import majority, minority
from nemesis.schedule import PlannedFault
from nemesis.targets import choose, leader_for, nodes_in_role

#: How long a probe must fail to prove a cut. This time is always spent in full.
CUT_TIMEOUT_S = 0.3
#: Holds last milliseconds, so some client holds a lock within this time if the service grants any.
HOLDER_BUDGET_S = 2.0
HOLDER_POLL_S = 0.002
#: SIGSTOP normally shows within milliseconds.
STOP_BUDGET_S = 5.0


class ClientControl(Protocol):
    """The interface through which faults pause and resume a run's clients, identified by thread number."""

    @property
    def threads(self) -> Sequence[int]: ...

    def holding(self) -> Collection[int]:
        """Return the clients that believe they hold a lock."""

    def freeze(self, threads: Collection[int]) -> None: ...

    def thaw(self, threads: Collection[int]) -> None: ...

    def frozen(self) -> Collection[int]: ...

    def mark_killed(self, threads: Collection[int]) -> None:
        """Record that these clients' processes are about to be killed."""


class ClientFaults:
    """The base class of faults that target clients. They pause their targets, and `undo` resumes them."""

    kind: str

    def __init__(self, clients: ClientControl, library: LibraryClients | None = None) -> None:
        """Create the injector. If a `library` is under test, the fault also acts on the clients' OS processes."""
        self._clients = clients
        self._library = library
        self._frozen: dict[str, list[int]] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        target = planned.spec.target
        assert target is not None
        threads = await self._choose(target, planned.draws())
        if not threads and not isinstance(target, str):
            raise Inapplicable(f"another fault has already paused or ended {', '.join(target)}")
        if not threads:
            raise Skipped(f"no unpaused client matches the target {target}")
        names = tuple(map(client_name, threads))
        explicit = replace(planned.spec, target=names)
        return Fault(planned.id, self.kind, names, {}, explicit, f"{self.kind} {','.join(names)}")

    async def _choose(self, target: str | Sequence[str], draws: random.Random) -> list[int]:
        if not isinstance(target, str):
            return [number for number in map(client_number, target) if number not in self._clients.frozen()]
        awake = [thread for thread in self._clients.threads if thread not in self._clients.frozen()]
        if target == "holder":
            return await self._holder(draws)
        count = len(self._clients.threads)
        sizes = {"one": 1, "minority": minority(count), "majority": majority(count), "all": count}
        return sorted(draws.sample(awake, min(max(1, sizes[target]), len(awake))))

    async def _holder(self, draws: random.Random) -> list[int]:
        clock = asyncio.get_running_loop().time
        deadline = clock() + HOLDER_BUDGET_S
        while clock() < deadline:
            holders = sorted(set(self._clients.holding()) - set(self._clients.frozen()))
            if holders:
                chosen = draws.choice(holders)
                # Freeze it immediately, before it can release the lock.
                self._freeze([chosen])
                return [chosen]
            await asyncio.sleep(HOLDER_POLL_S)
        but = ", apart from clients that are already paused" if self._clients.holding() else ""
        raise Skipped(f"no client held a lock within {HOLDER_BUDGET_S:g} s{but}")

    def _noting_peers(self, fault: Fault) -> Fault:
        """Return the fault with a note for the checker if it takes members out of a cluster of clients."""
        if self._library is None or not any(map(self._library.has_peers, fault.targets)):
            return fault
        return replace(fault, detail={**fault.detail, PEERS: True})

    def _freeze(self, threads: Sequence[int]) -> None:
        self._clients.freeze(threads)

    def _take(self, fault: Fault) -> str:
        """Pause the fault's target clients. Return the evidence to record, such as "client-1 held a lock"."""
        threads = self._frozen[fault.id] = [client_number(name) for name in fault.targets]
        self._freeze(threads)
        holders = [client_name(thread) for thread in threads if thread in self._clients.holding()]
        return f"{', '.join(holders)} held a lock" if holders else "none of these clients held a lock"

    async def undo(self, fault: Fault) -> None:
        self._clients.thaw(self._frozen.pop(fault.id, ()))

    def _processes(self, names: Iterable[str]) -> list[ClientProcess]:
        if self._library is None:
            return []
        return [process for name in names if (process := self._library.process(name)) is not None]

    async def confirm(self, fault: Fault) -> str:
        return f"{', '.join(fault.targets)} resumed"


class ClientPauses(ClientFaults):
    kind = CLIENT_PAUSE

    async def prepare(self, planned: PlannedFault) -> Fault:
        return self._noting_peers(await super().prepare(planned))

    async def apply(self, fault: Fault) -> str:
        summary = self._take(fault)
        await self._verify_stopped(fault.targets)
        return f"{', '.join(fault.targets)} paused, starting no calls and receiving no replies; {summary}"

    async def undo(self, fault: Fault) -> None:
        for process in self._processes(map(client_name, self._frozen.get(fault.id, ()))):
            process.resume()
        await super().undo(fault)

    def _freeze(self, threads: Sequence[int]) -> None:
        super()._freeze(threads)
        for process in self._processes(map(client_name, threads)):
            process.pause()

    async def _verify_stopped(self, names: Sequence[str]) -> None:
        """Wait until the kernel reports the processes as stopped. Raises Skipped on timeout."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + STOP_BUDGET_S
        while running := [one.name for one in self._processes(names) if one.state() is ProcessState.RUNNING]:
            if clock() > deadline:
                raise Skipped(f"{', '.join(running)} did not stop on SIGSTOP")
            await asyncio.sleep(HOLDER_POLL_S)
            for process in self._processes(running):
                process.pause()


def client_name(thread: int) -> str:
    return f"client-{thread}"


def client_number(name: str) -> int:
    return int(name.removeprefix("client-"))


class ClientPartitions:
    """Cuts clients off from some nodes in both directions. Links between nodes are unaffected."""

    kind = CLIENT_PARTITION

    def __init__(self, place: Place, nodes: Sequence[str]) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._active: dict[str, tuple[str, ...]] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        target = planned.spec.target
        assert target is not None
        leader = await leader_for(self._place, self._nodes, target)
        cut = self._cut()
        candidates = [node for node in self._nodes if node not in cut]
        candidates = [*await nodes_in_role(self._place, target, candidates)]
        chosen = choose(target, self._nodes, candidates, leader, planned.draws())
        targets = tuple(await self._reached([node for node in chosen if node in candidates], PASS_TIMEOUT_S))
        if not targets:
            raise Skipped(f"clients could not reach {', '.join(chosen)} even before the partition")
        explicit = replace(planned.spec, target=targets)
        return Fault(planned.id, self.kind, targets, {}, explicit, f"{self.kind} {','.join(targets)}")

    async def apply(self, fault: Fault) -> str:
        self._active[fault.id] = fault.targets
        await _capable(self._place).cut_clients(self._cut())
        if leaks := await self._reached(fault.targets, CUT_TIMEOUT_S):
            raise Skipped(f"clients can still reach {', '.join(leaks)} despite the partition")
        nodes = ", ".join(fault.targets)
        return (
            f"client probes reached {nodes} before the partition, and now time out after {CUT_TIMEOUT_S * 1000:.0f} ms"
        )

    async def undo(self, fault: Fault) -> None:
        if (cut := self._active.pop(fault.id, None)) is None:
            return
        try:
            await _capable(self._place).cut_clients(self._cut())
        except BaseException:
            self._active[fault.id] = cut  # so that healing can be retried
            raise

    async def confirm(self, fault: Fault) -> str:
        reached, silent = await until_healed(
            fault.targets, self._open, lambda some: self._reached(some, PASS_TIMEOUT_S)
        )
        if silent:
            return f"the partition was removed, but no client reached {', '.join(silent)} within {HEAL_BUDGET_S:g} s"
        if not reached:
            return "healing was not verified: the target nodes are down or cut off by another fault"
        return f"clients can reach {', '.join(reached)} again"

    async def _open(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes that clients should be able to reach."""
        running = [node for node in nodes if await self._place.state(node) is ProcessState.RUNNING]
        return [node for node in running if node not in self._cut()]

    def _cut(self) -> frozenset[str]:
        return frozenset(node for nodes in self._active.values() for node in nodes)

    async def _reached(self, nodes: Sequence[str], timeout_s: float) -> list[str]:
        system, place = self._place.system, _capable(self._place)
        answers = await asyncio.gather(*(system.probe(place.client_address(node), timeout_s) for node in nodes))
        return [node for node, answered in zip(nodes, answers, strict=True) if answered]


def _capable(place: Place) -> CutsClients:
    assert isinstance(place, CutsClients), "this place does not support the fault"
    return place
