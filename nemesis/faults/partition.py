"""Partitions, which cut a set of links, and flapping, which cuts them intermittently."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence

from cluster.errors import PlaceError
from cluster.places.base import Link, Place, SupportsTrafficEvidence
from cluster.plurals import counted
from cluster.systems.base import MAIN_PORT
from nemesis import step_signals
from nemesis.faults.cut_tracker import CutLinks
from nemesis.faults.link_probes import Probes, listing
from nemesis.faults.link_selection import links_of, select_links
from nemesis.faults.task_registry import BackgroundTasks, sleep_random
from nemesis.injector import Fault, RefutedError, Skipped
from nemesis.kinds import FLAPPING, PARTITION, PROMPT, RESUME
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec

#: How long a probe must fail to prove a cut. This time is spent in full, as part of the partition.
CUT_TIMEOUT_S = 0.3
#: If a probe took SLOW_S or more before the cut, that timeout proves nothing. Wait SLOW_FACTOR times its duration
#: instead.
SLOW_S, SLOW_FACTOR = 0.2, 5
#: Below the nemesis's limit for `confirm`, after which the cut would count without this evidence.
TRAFFIC_BUDGET_S = 4.0


class Partitions:
    kind = PARTITION

    def __init__(self, place: Place, nodes: Sequence[str], cuts: CutLinks) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._cuts = cuts
        self._probes = Probes(place, nodes, cuts)
        self._provable: dict[str, dict[Link, float]] = {}
        #: When each verified cut began, on the event loop's clock.
        self._cut_at_s: dict[str, float] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        aim, port = await select_links(self._place, self._nodes, planned), _port(planned.spec)
        provable = await self._probes.times(await self._probes.open(aim.links, port), port=port)
        if not provable:
            raise Skipped(f"no probe passed the partition's {counted(len(aim.links), 'link')} even before the cut")
        self._provable[planned.id] = provable
        detail, summary = aim.detail(), aim.describe(self.kind, self._nodes)
        if port is not None:
            detail, summary = {**detail, "port": port}, f"{summary} on port {port}"
        return Fault(planned.id, self.kind, aim.around, detail, aim.explicit(planned.spec), summary)

    async def apply(self, fault: Fault) -> str:
        provable = self._provable.pop(fault.id)
        links, port = links_of(fault.detail["cuts"]), _port(fault.explicit)
        await self._cuts.add(fault.id, links, port, prompt=fault.explicit.given().get(RESUME) == PROMPT)
        cut_at_s = asyncio.get_running_loop().time()
        step_signals.applied()
        slowest_s = max(provable.values())
        timeout_s = CUT_TIMEOUT_S if slowest_s < SLOW_S else SLOW_FACTOR * slowest_s
        leaks = await self._probes.passing(provable, timeout_s, port)
        if leaks:
            raise Skipped(f"a probe still passed {listing(leaks)} after the cut")
        if port in (None, MAIN_PORT):
            await self._probes.require_no_bypass(links)
        self._cut_at_s[fault.id] = cut_at_s
        return (
            f"probes passed {listing(provable)} before the cut, and now time out after {timeout_s * 1000:.0f} ms;"
            f" {counted(len(links), 'link')} cut"
        )

    async def undo(self, fault: Fault) -> None:
        self._provable.pop(fault.id, None)
        await self._cuts.drop(fault.id)

    async def confirm(self, fault: Fault) -> str:
        links = links_of(fault.detail["cuts"])
        if fault.id in self._cut_at_s:
            await self._require_no_detour(links, self._cut_at_s.pop(fault.id))
        return await self._probes.confirm_healed(links, _port(fault.explicit))

    async def _require_no_detour(self, links: frozenset[Link], cut_at_s: float) -> None:
        """Raise RefutedError unless the cut held. Only its end can show that, since nodes may be idle at its start."""
        if not isinstance(self._place, SupportsTrafficEvidence):
            return
        try:
            async with asyncio.timeout(TRAFFIC_BUDGET_S):
                detour = await self._place.detour(links, asyncio.get_running_loop().time() - cut_at_s)
        except (PlaceError, TimeoutError) as problem:
            detour = str(problem) or "the hosts did not report the service's traffic in time"
        if detour is not None:
            raise RefutedError(detour)


class FlappingPartitions(Partitions):
    """An intermittent partition. Only the first cut is verified."""

    kind = FLAPPING

    def __init__(self, place: Place, nodes: Sequence[str], cuts: CutLinks) -> None:
        super().__init__(place, nodes, cuts)
        self._background = BackgroundTasks()

    async def apply(self, fault: Fault) -> str:
        evidence = await super().apply(fault)
        self._background.start(fault.id, self._flap(fault))
        return evidence

    async def _flap(self, fault: Fault) -> None:
        spec, links = fault.explicit, links_of(fault.detail["cuts"])
        draws = random.Random(f"{fault.id}/{spec}")
        while True:
            await sleep_random(spec.span_ms("down"), draws)
            await self._cuts.drop(fault.id)
            await sleep_random(spec.span_ms("up"), draws)
            await self._cuts.add(fault.id, links, _port(spec))

    async def undo(self, fault: Fault) -> None:
        await self._background.stop(fault.id)
        await super().undo(fault)


def _port(spec: FaultSpec) -> str | None:
    """Return the port that the fault is limited to, if any."""
    port = spec.given().get("port")
    return None if port is None else str(port)
