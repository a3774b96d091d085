"""Power cuts: the targets' disks stop at one instant, the nodes are killed, and what they had not synced is lost.

With `before`, the cut waits for a call to the disk, such as the rename of a snapshot. That wait is not part of the
fault, which the history shows from the cut on. The signal `.started` then means that the disk is watched, so that a
script can go on to provoke the call, for example by restarting the node.

The fault's `detail` lists each target's calls since it started or the run began. They are the values for `before`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace

from checker.faults import unseen_syncs
from cluster.concurrency import all_of
from cluster.faulty.power import Keeps, Loss, Trap
from cluster.places.base import MountedDisk, Place, ProcessState, SupportsPowerCuts
from cluster.plurals import counted
from nemesis import other_services, step_signals
from nemesis.faults.processes import ProcessFaults, ProcessOwners
from nemesis.injector import Fault, Inapplicable
from nemesis.kinds import POWER_CUT
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec

TRAP_POLL_S = 0.02
#: The end of the reason for a skipped cut if the node keeps its data elsewhere, or has none.
UNUSED_DISK = "wrote nothing to the faulty disk"
#: A part of the reason for a skipped disk fault if the node keeps some of its data elsewhere.
OFF_DISK = "outside the faulty disk"


async def require_data_on_disks(place: Place, nodes: Sequence[str]) -> None:
    """Raise Skipped if one of the nodes has written files that no disk fault can touch."""
    disks = place.disks() if isinstance(place, SupportsPowerCuts) else {}
    mounted = [node for node in nodes if node in disks]
    written = dict(zip(mounted, await all_of(disks[node].written_elsewhere() for node in mounted), strict=True))
    if paths := sorted({path for paths in written.values() for path in paths}):
        writers = [node for node in written if written[node]]
        remedy = "list every directory that a node keeps in `data`"
        if set(writers).intersection(other_services.backends(place)):  # `data` applies only to nodes
            remedy = "in the Compose file, mount a volume on every directory that is kept"
        found = f"{', '.join(writers)} wrote to {', '.join(paths)}, {OFF_DISK}"
        raise Inapplicable(f"{found}: {remedy}, and mount a tmpfs on the others")


async def store_hint(place: Place, targets: Sequence[str]) -> str:
    """Return a clause that names the backends with data, for a fault whose targets have none; otherwise ""."""
    backends = other_services.backends(place)
    if not backends or not isinstance(place, SupportsPowerCuts):
        return ""
    used = [name for name in (*targets, *backends) if (await place.disks()[name].activity()).used]
    if not used or set(used).intersection(targets):
        return ""
    return f"; to reach the data, use `target: [{', '.join(used)}]`"


class PowerCuts(ProcessFaults):
    """Cuts the power of nodes. Healing restarts them with what is left of their data."""

    kind = POWER_CUT
    #: The call that a cut waits for may depend on another fault's end.
    patient = True
    #: A node that is down has unsynced data too, and may be started while the cut waits.
    _changes = frozenset(ProcessState)

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        super().__init__(place, nodes, holds)
        self._disks: Mapping[str, MountedDisk] = place.disks() if isinstance(place, SupportsPowerCuts) else {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        fault, spec = await super().prepare(planned), planned.spec
        disks = {node: self._disks[node] for node in fault.targets}
        found: dict[str, object] = {}
        if "before" in spec.given():
            try:
                found["before"] = await self._await_call(spec, disks)
            except BaseException:
                await all_of(disk.watch(None) for disk in disks.values())
                raise
        activities = dict(zip(disks, await all_of(disk.activity() for disk in disks.values()), strict=True))
        if not found and not any(activity.used for activity in activities.values()):
            await require_data_on_disks(self._place, fault.targets)
            raise Inapplicable(f"{', '.join(disks)} {UNUSED_DISK}{await store_hint(self._place, fault.targets)}")
        if not all(activity.receives_syncfs for activity in activities.values()):
            found["syncfs"] = False
        calls = {node: activity.calls for node, activity in activities.items()}
        return replace(fault, detail={**fault.detail, **found, "calls": calls})

    async def _await_call(self, spec: FaultSpec, disks: Mapping[str, MountedDisk]) -> str:
        """Wait until one of the disks has trapped the call, and return the call's label. Raises Skipped."""
        options, clock = dict(spec.options), asyncio.get_running_loop().time
        trap = Trap(str(options["before"]), int(str(options.get("nth", 1))), "error" in options)
        await all_of(disk.watch(trap) for disk in disks.values())
        step_signals.applied()
        within_s = spec.span_ms("within")[1] / 1000
        deadline = clock() + within_s
        while clock() < deadline:
            for activity in await all_of(disk.activity() for disk in disks.values()):
                if activity.trapped is not None:
                    return activity.trapped
            await asyncio.sleep(TRAP_POLL_S)
        raise Inapplicable(f"{', '.join(disks)} did not {trap.call} within {within_s:g} s")

    async def apply(self, fault: Fault) -> str:
        options, when = dict(fault.explicit.options), ""
        if "before" in options:
            when = f" before `{fault.detail['before']}`"
            if "error" in options:
                when = f" after `{fault.detail['before']}` had failed with EIO"
                await asyncio.sleep(fault.explicit.span_ms("error")[1] / 1000)
        keeps = Keeps(str(options.get("keeps", Keeps.NOTHING)))
        await all_of(self._disks[node].cut(keeps) for node in fault.targets)
        await self._drive_to_state(fault, self._place.kill_node, ProcessState.DEAD)
        # Only now, because the nodes could have used the time that it takes to sync.
        await require_data_on_disks(self._place, fault.targets)
        evidence = [f"{node} lost power{when}, {_with(self._disks[node].lost)}" for node in fault.targets]
        if "syncfs" in fault.detail and any(any(self._disks[node].lost) for node in fault.targets):
            evidence.append(unseen_syncs.EVIDENCE)
        return "; ".join(evidence)

    async def _heal_node(self, node: str) -> None:
        await self._place.start_node(node)


def _with(lost: Loss) -> str:
    if not any(lost):
        return "with no unsynced data"
    return f"and with it {counted(lost.written, 'unsynced byte')} and {counted(lost.changes, 'directory change')}"
