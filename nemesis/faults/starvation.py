"""Resource starvation: limits on a node's CPU time or memory.

The place enforces the limits. To confirm that the fault took effect, the limits are read back, and CPU usage is
measured before and after the injection. A node may exit for lack of memory; healing restarts it, unless another fault
controls its process by then.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from cluster.concurrency import all_of
from cluster.errors import PlaceError
from cluster.places.base import Limits, Place, ProcessState, SupportsResourceLimits, Usage
from nemesis.faults.processes import ProcessOwners
from nemesis.injector import Fault, Skipped
from nemesis.kinds import STARVE
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec
from nemesis.targets import choose, leader_for, nodes_in_role

#: The measurement windows before and after the limit. They span several quota periods, as the quota is an average.
BEFORE_S = 0.3
SINCE_S = 0.7
#: The tolerated excess over the quota: 50%, plus a few milliseconds of work in progress.
EXCESS = 1.5
EXCESS_S = 0.03


class ResourceStarvation:
    """Limits node resources. If faults overlap, the lowest limit on each resource applies."""

    kind = STARVE

    def __init__(self, place: Place, nodes: Sequence[str], holds: ProcessOwners) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._holds = holds
        self._active: dict[str, tuple[tuple[str, ...], Limits]] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        target = planned.spec.target
        assert target is not None
        leader = await leader_for(self._place, self._nodes, target)
        states = dict(zip(self._nodes, await asyncio.gather(*map(self._place.state, self._nodes)), strict=True))
        candidates = [node for node, state in states.items() if state is ProcessState.RUNNING]
        candidates = [*await nodes_in_role(self._place, target, candidates)]
        chosen = choose(target, self._nodes, candidates, leader, planned.draws())
        targets = tuple(node for node in chosen if node in candidates)
        if not targets:
            raise Skipped(f"nothing to starve: {', '.join(f'{node} is {states[node]}' for node in chosen)}")
        explicit = replace(planned.spec, target=targets)
        return Fault(planned.id, self.kind, targets, planned.spec.given(), explicit, f"starve {','.join(targets)}")

    async def apply(self, fault: Fault) -> str:
        limits = _limits(fault.explicit)
        before = await self._rates(fault.targets, BEFORE_S) if limits.cpu is not None else {}
        self._active[fault.id] = fault.targets, limits
        try:
            await self._set(fault.targets)
            return await self._verify(fault, limits, before)
        except PlaceError:
            # Where cgroup v1 refuses a memory limit below a node's usage, cgroup v2 kills the node.
            ended = [node for node in fault.targets if await self._place.state(node) is ProcessState.DEAD]
            if limits.memory is None or not ended:
                raise
            return f"{', '.join(ended)} exited under a memory limit of {limits.memory} bytes"

    async def _verify(self, fault: Fault, limits: Limits, before: dict[str, float]) -> str:
        if limits.cpu is not None:
            return await self._verify_cpu_limit(fault, before)
        usages = await self._usages(fault.targets)
        if free := [node for node, usage in usages.items() if usage.limits.memory is None]:
            raise Skipped(f"the memory limit did not take effect on {', '.join(free)}")
        summary = ", ".join(f"{node} may use {usage.limits.memory} bytes" for node, usage in usages.items())
        return f"memory limits in effect: {summary}"

    async def _verify_cpu_limit(self, fault: Fault, before: dict[str, float]) -> str:
        usages = await self._usages(fault.targets)
        since = await self._rates(fault.targets, SINCE_S)
        summaries = []
        for node, rate in since.items():
            share = usages[node].limits.cpu
            if share is None:
                raise Skipped(f"the CPU limit did not take effect on {node}")
            if rate > share * EXCESS + EXCESS_S / SINCE_S:
                raise Skipped(f"{node} used {rate:.1%} of a core despite a limit of {share:.1%}")
            summaries.append(f"{node} used {rate:.1%} of a core (limit {share:.1%}; {before[node]:.1%} before)")
        return f"CPU usage over {SINCE_S:g} s: {', '.join(summaries)}"

    async def _rates(self, nodes: Sequence[str], window_s: float) -> dict[str, float]:
        """Return each node's CPU usage over the window, in cores. Raises PlaceError if a process has exited."""
        clock = asyncio.get_running_loop().time

        async def look(node: str) -> tuple[float, int]:
            usage = await self._usage(node)
            return clock(), usage.cpu_ns

        first = await asyncio.gather(*map(look, nodes))
        await asyncio.sleep(window_s)
        second = await asyncio.gather(*map(look, nodes))
        return {
            node: (end[1] - begin[1]) / 1e9 / (end[0] - begin[0])
            for node, begin, end in zip(nodes, first, second, strict=True)
        }

    async def _usages(self, nodes: Sequence[str]) -> dict[str, Usage]:
        return dict(zip(nodes, await asyncio.gather(*map(self._usage, nodes)), strict=True))

    async def _usage(self, node: str) -> Usage:
        return await _capable(self._place).usage(node)

    async def _set(self, nodes: Sequence[str]) -> None:
        """Apply the combined limits of all active faults to the nodes."""
        await all_of(_capable(self._place).starve_node(node, self._least(node)) for node in nodes)

    def _least(self, node: str) -> Limits:
        all_limits = [limits for targets, limits in self._active.values() if node in targets]
        return Limits(
            min((limits.cpu for limits in all_limits if limits.cpu is not None), default=None),
            min((limits.memory for limits in all_limits if limits.memory is not None), default=None),
        )

    async def undo(self, fault: Fault) -> None:
        if (active := self._active.pop(fault.id, None)) is None:
            return
        try:
            await self._set(fault.targets)
        except BaseException:
            self._active[fault.id] = active  # so that healing can be retried
            raise
        _, limits = active
        if limits.memory is None:
            return
        states = await asyncio.gather(*map(self._place.state, fault.targets))
        ended = [node for node, state in zip(fault.targets, states, strict=True) if state is ProcessState.DEAD]
        await all_of(self._place.start_node(node) for node in ended if self._holds.holder(node) is None)

    async def confirm(self, fault: Fault) -> str:
        summaries = []
        for node in fault.targets:
            try:
                limits = (await self._usage(node)).limits
            except PlaceError:
                summaries.append(f"{node} is down")
                continue
            still = [name for name, value in (("CPU time", limits.cpu), ("memory", limits.memory)) if value is not None]
            summaries.append(
                f"{node} is limited in {' and '.join(still)} by another fault" if still else f"{node} has no limits"
            )
        return f"after healing, {', '.join(summaries)}"


def _limits(spec: FaultSpec) -> Limits:
    options = spec.given()
    return Limits(
        spec.number("cpu") if "cpu" in options else None, int(spec.number("memory")) if "memory" in options else None
    )


def _capable(place: Place) -> SupportsResourceLimits:
    assert isinstance(place, SupportsResourceLimits), "this place does not support the fault"
    return place
