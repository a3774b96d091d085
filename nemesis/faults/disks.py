"""Disk faults: stalls, slow syncs, a full disk, I/O errors, and loss of unsynced data.

The place injects the fault, and the disk reports whether the node ran into it. A node must stop on a full or failing
disk, because its contents are then unknown, so healing restarts it on a healthy one. Losing unsynced data requires a
kill between a write and its sync, followed by the same restart.

A disk has one fault at a time. But a failure that a script cues takes over from a stall, so that a call hangs and then
fails. Timed and random faults do not, since stored seeds must give the same histories.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Sequence
from dataclasses import replace

from cluster.concurrency import all_of
from cluster.faulty.control import DiskMode
from cluster.places.base import DiskReport, Place, ProcessState, SupportsDiskFaults
from cluster.plurals import counted
from nemesis import step_signals
from nemesis.faults.power_cuts import require_data_on_disks, store_hint
from nemesis.faults.processes import ProcessFaults, ProcessOwners
from nemesis.injector import Fault, Inapplicable, Skipped, evidence_budget_s
from nemesis.kinds import DISK_ERROR, DISK_FULL, DISK_LOSE_UNSYNCED, DISK_SLOW, DISK_STALL, FAILING_DISKS
from nemesis.schedule import PlannedFault

#: Nodes under load write many times a second. Without a write in this time, the fault has no evidence.
WRITE_BUDGET_S = 3.0
WRITE_POLL_S = 0.005
#: The shorter wait after the first kill, when there may be no leader and nothing more to write.
STRAGGLER_BUDGET_S = 0.3
#: How long a node may take to exit after a failed write.
END_BUDGET_S = 3.0
END_POLL_S = 0.02

MODES = {
    DISK_STALL: DiskMode.STALL,
    DISK_SLOW: DiskMode.VOLATILE,
    DISK_FULL: DiskMode.FULL,
    DISK_ERROR: DiskMode.ERROR,
    DISK_LOSE_UNSYNCED: DiskMode.VOLATILE,
}


class Disks(ProcessFaults):
    """Injects one kind of disk fault. `broken` maps nodes to their active disk fault and is shared by all kinds."""

    _changes = frozenset({ProcessState.RUNNING})

    def __init__(
        self, kind: str, place: Place, nodes: Sequence[str], holds: ProcessOwners, broken: dict[str, Fault]
    ) -> None:
        super().__init__(place, nodes, holds)
        self.kind = kind
        #: These depend only on the node's own writes for evidence and kill no process, so other faults need not wait.
        self.patient = kind in (DISK_STALL, DISK_SLOW)
        self._broken = broken
        #: The IDs of the faults that may take over from a stall.
        self._cued: set[str] = set()

    async def prepare(self, planned: PlannedFault) -> Fault:
        """Choose the targets and the sync delay. The delay is drawn here so that a replay uses the same one."""
        fault = await super().prepare(planned)
        if self.kind in FAILING_DISKS and (planned.spec.id or planned.spec.uses_signals):
            self._cued.add(fault.id)
        if self.kind not in (DISK_LOSE_UNSYNCED, DISK_SLOW):
            return fault
        slow_ms = random.Random(f"{planned.stream}/slow").randint(*planned.spec.span_ms("slow"))
        explicit = replace(fault.explicit, options=(("slow", (slow_ms, slow_ms)),))
        return replace(fault, detail={**fault.detail, "slow_ms": slow_ms}, explicit=explicit)

    async def apply(self, fault: Fault) -> str:
        try:
            evidence = await self._inject(fault)
        except Skipped as reason:
            await require_data_on_disks(self._place, fault.targets)  # the more useful reason
            if hint := await store_hint(self._place, fault.targets):
                raise Inapplicable(f"{reason}{hint}") from reason
            raise
        await require_data_on_disks(self._place, fault.targets)
        return evidence

    async def _inject(self, fault: Fault) -> str:
        targets = [node for node in fault.targets if self._is_open_to(fault, node)]
        if not targets:
            raise Skipped(f"the disk of {', '.join(fault.targets)} already has another fault")
        self._broken.update(dict.fromkeys(targets, fault))
        if self.kind == DISK_LOSE_UNSYNCED:
            return await self._lose(fault, targets)
        if self.kind == DISK_SLOW:
            return await self._slow_down(fault, targets)
        return "; ".join(await all_of(self._break(fault, node) for node in targets))

    def _is_open_to(self, fault: Fault, node: str) -> bool:
        earlier = self._broken.get(node)
        return earlier is None or (earlier.kind == DISK_STALL and fault.id in self._cued)

    async def _slow_down(self, fault: Fault, targets: Sequence[str]) -> str:
        """Slow down all targets' disks, including idle ones, which may write later."""
        disks, slow_ms = _capable(self._place), fault.explicit.span_ms("slow")[1]
        await all_of(disks.break_disk(node, MODES[self.kind], slow_ms) for node in targets)
        wrote = [node for node, met in zip(targets, await all_of(map(self._writes, targets)), strict=True) if met]
        if not wrote:
            raise Inapplicable(f"{', '.join(targets)} wrote nothing within {WRITE_BUDGET_S:g} s")
        return f"disk syncs on {', '.join(wrote)} were slowed to {slow_ms} ms"

    async def _writes(self, node: str) -> bool:
        try:
            await self._await_report(node, lambda report: report.hits > 0, WRITE_BUDGET_S)
        except Skipped:
            return False
        return True

    async def _lose(self, fault: Fault, targets: Sequence[str]) -> str:
        """Kill all targets concurrently, each while it has unsynced data if possible. Return the fault's evidence.

        A target may stop writing because the others have died. It is killed anyway.
        """
        disks, slow_ms = _capable(self._place), fault.explicit.span_ms("slow")[1]
        await all_of(disks.break_disk(node, MODES[self.kind], slow_ms) for node in targets)
        begun = asyncio.Event()
        lost = dict(zip(targets, await all_of(self._kill_dirty(fault, node, begun) for node in targets), strict=True))
        if not any(lost.values()):
            raise Inapplicable(f"{', '.join(targets)} had no unsynced data to lose when killed")
        return "; ".join(f"{node} was killed with {count} unsynced bytes" for node, count in lost.items())

    async def _kill_dirty(self, fault: Fault, node: str, begun: asyncio.Event) -> int:
        """Kill the node, if possible while it has unsynced data. Return the bytes lost."""
        disks = _capable(self._place)
        if await self._dirty(node, begun):
            # Block syncs, because a kill through a container engine takes longer than a sync.
            await disks.break_disk(node, DiskMode.HELD)
            await self._dirty(node, begun)
        begun.set()
        self._holds.take(node, fault)
        await self._place.kill_node(node)
        return (await disks.disk_report(node)).unsynced_bytes

    async def _dirty(self, node: str, begun: asyncio.Event) -> bool:
        """Wait until the node has unsynced data, and return whether it does.

        Once another target has been killed (`begun` is set), wait only briefly, because writes may have stopped.
        """
        clock = asyncio.get_running_loop().time
        deadline, alone_since = clock() + WRITE_BUDGET_S, None
        while not (await _capable(self._place).disk_report(node)).unsynced_bytes:
            if begun.is_set() and alone_since is None:
                alone_since = clock()
                deadline = min(deadline, alone_since + STRAGGLER_BUDGET_S)
            if clock() >= deadline:
                return False
            await asyncio.sleep(WRITE_POLL_S)
        return True

    async def _break(self, fault: Fault, node: str) -> str:
        await _capable(self._place).break_disk(node, MODES[self.kind])
        step_signals.applied()  # a script may have to cause the write that is the evidence
        report = await self._await_report(
            node, lambda report: report.hits > 0, evidence_budget_s(fault, WRITE_BUDGET_S)
        )
        if self.kind == DISK_STALL:
            return f"a disk write on {node} is stalled"
        self._holds.take(node, fault)
        return f"{counted(report.hits, 'disk write')} on {node} failed; {await self._end_of(node)}"

    async def _await_report(self, node: str, shown: Callable[[DiskReport], bool], budget_s: float) -> DiskReport:
        clock = asyncio.get_running_loop().time
        deadline = clock() + budget_s
        while clock() < deadline:
            report = await _capable(self._place).disk_report(node)
            if shown(report):
                return report
            await asyncio.sleep(WRITE_POLL_S)
        raise Inapplicable(f"{node} wrote nothing within {budget_s:g} s")

    async def _end_of(self, node: str) -> str:
        clock = asyncio.get_running_loop().time
        deadline = clock() + END_BUDGET_S
        while clock() < deadline and await self._place.state(node) is not ProcessState.DEAD:
            await asyncio.sleep(END_POLL_S)
        return (await self._place.account(node)).partition(";")[0]

    async def undo(self, fault: Fault) -> None:
        mine = [node for node, by in self._broken.items() if by.id == fault.id]
        await all_of(_capable(self._place).break_disk(node, None) for node in mine)
        for node in mine:
            del self._broken[node]
        await super().undo(fault)

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)

    async def confirm(self, fault: Fault) -> str:
        if self.kind not in (DISK_STALL, DISK_SLOW):
            return await super().confirm(fault)
        self._healed.pop(fault.id, None)
        if self.kind == DISK_SLOW:
            return f"the disk of {', '.join(fault.targets)} syncs at full speed again"
        clock = asyncio.get_running_loop().time
        deadline = clock() + WRITE_BUDGET_S
        while clock() < deadline:
            reports = await asyncio.gather(*map(_capable(self._place).disk_report, fault.targets))
            if not any(report.waiting for report in reports):
                return f"disk writes on {', '.join(fault.targets)} are no longer stalled"
            await asyncio.sleep(WRITE_POLL_S)
        return f"the fault was undone, but a disk write was still stalled {WRITE_BUDGET_S:g} s later"


def _capable(place: Place) -> SupportsDiskFaults:
    assert isinstance(place, SupportsDiskFaults), "this place does not support the fault"
    return place
