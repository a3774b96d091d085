"""Network faults that degrade links without cutting them.

The place applies the `Shaping`. Several faults may shape one link, and each removes only its own part when it ends. The
evidence for each kind:

delay                   a probe takes at least the delay
throttle, stall,        the link's backlog grows; an idle link has none, so the fault is then skipped
large-packets
loss, duplicate,        the link's counter of affected packets, frames or chunks grows
reorder, corrupt
reset                   at least one connection was reset
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Collection, Sequence

from cluster.places.base import Link, LinkCounts, Place, ShapesLinks, Shaping
from cluster.plurals import counted
from nemesis import kinds, step_signals
from nemesis.faults.cut_tracker import CutLinks
from nemesis.faults.link_probes import PASS_TIMEOUT_S, Probes, listing
from nemesis.faults.link_selection import links_of, select_links
from nemesis.faults.task_registry import BackgroundTasks, sleep_random
from nemesis.injector import Fault, Inapplicable, Skipped, evidence_budget_s
from nemesis.kinds import RESET
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec

#: Nodes exchange several messages a second, so a link that is silent for this long is unused.
TRAFFIC_BUDGET_S = 3.0
TRAFFIC_POLL_S = 0.02


def _capable(place: Place) -> ShapesLinks:
    assert isinstance(place, ShapesLinks), "this place does not support the fault"
    return place


class ActiveShaping:
    """The active link degradations, such as delay or loss, by fault id. Shared by all injectors."""

    def __init__(self, place: Place) -> None:
        self._place = place
        self._active: dict[str, tuple[frozenset[Link], Shaping]] = {}

    async def add(self, fault: str, links: frozenset[Link], shaping: Shaping) -> None:
        self._active[fault] = links, shaping
        await self._set()

    async def drop(self, fault: str) -> None:
        if (shaped := self._active.pop(fault, None)) is None:
            return
        try:
            await self._set()
        except BaseException:
            self._active[fault] = shaped  # so that healing can be retried
            raise

    async def _set(self) -> None:
        merged: dict[Link, Shaping] = {}
        for links, shaping in self._active.values():
            for link in links:
                merged[link] = merged.get(link, Shaping()) | shaping
        await _capable(self._place).shape_links(merged)


def _shaping(spec: FaultSpec) -> Shaping:
    match spec.fault:
        case kinds.DELAY:
            return Shaping(delay_ms=spec.span_ms("delay"))
        case kinds.THROTTLE:
            return Shaping(rate=int(spec.number("rate")))
        case kinds.STALL:
            return Shaping(stall=True)
        case kinds.LARGE_PACKETS:
            return Shaping(largest=int(spec.number("largest")))
        case kinds.LOSS:
            return Shaping(loss=spec.number("share"))
        case kinds.DUPLICATE:
            return Shaping(duplicate=spec.number("share"))
        case kinds.REORDER:
            return Shaping(reorder=spec.number("share"))
        case kinds.CORRUPT:
            return Shaping(corrupt=spec.number("share"))
    raise ValueError(f"{spec.fault} is not a link-shaping fault")


#: The evidence that probes cannot give: a counter, its unit, and a description of the effect.
_EFFECTS: dict[str, tuple[Callable[[LinkCounts], int], str, str]] = {
    kinds.THROTTLE: (lambda counts: counts.held_bytes, "byte", "held up"),
    kinds.STALL: (lambda counts: counts.held_bytes, "byte", "held up"),
    kinds.LARGE_PACKETS: (lambda counts: counts.held_bytes, "byte", "stuck"),
    kinds.LOSS: (lambda counts: counts.lost, "packet", "lost"),
    kinds.DUPLICATE: (lambda counts: counts.duplicated, "frame", "sent twice"),
    kinds.CORRUPT: (lambda counts: counts.corrupted, "chunk", "corrupted"),
    kinds.REORDER: (lambda counts: counts.reordered, "frame", "reordered"),
}


class ShapedLinks:
    """Injects one kind of link degradation, such as delay, loss or throttling."""

    def __init__(self, kind: str, place: Place, nodes: Sequence[str], shapings: ActiveShaping, cuts: CutLinks) -> None:
        self.kind = kind
        self._place = place
        self._nodes = tuple(nodes)
        self._shapings = shapings
        self._probes = Probes(place, nodes, cuts)

    async def prepare(self, planned: PlannedFault) -> Fault:
        aim = await select_links(self._place, self._nodes, planned)
        detail = aim.detail() | dict(planned.spec.given())
        summary = aim.describe(self.kind, self._nodes)
        return Fault(planned.id, self.kind, aim.around, detail, aim.explicit(planned.spec), summary)

    async def apply(self, fault: Fault) -> str:
        links = links_of(fault.detail["cuts"])
        await self._probes.require_no_bypass(links)
        if self.kind == kinds.DELAY:
            return await self._delay(fault, links)
        effect, what, became = _EFFECTS[self.kind]
        before = await self._measure(links, effect)
        await self._shapings.add(fault.id, links, _shaping(fault.explicit))
        step_signals.applied()  # a script may have to cause the traffic that is the evidence
        grown = await self._grown(before, effect, evidence_budget_s(fault, TRAFFIC_BUDGET_S))
        shown = sorted(grown.items())[:3]
        return "; ".join(f"{counted(count, what)} {became} on {listing([link])}" for link, count in shown)

    async def _delay(self, fault: Fault, links: Collection[Link]) -> str:
        before = await self._probes.times(await self._probes.to_running_nodes(links))
        if not before:
            raise Skipped(f"no probe passed the fault's {counted(len(links), 'link')} even before the delay")
        await self._shapings.add(fault.id, frozenset(links), _shaping(fault.explicit))
        low_ms, high_ms = fault.explicit.span_ms("delay")
        after = await self._probes.times(before, PASS_TIMEOUT_S + high_ms / 500)
        late = {link: taken for link, taken in after.items() if taken >= low_ms / 1000}
        if len(late) < len(after) or not late:
            raise Skipped(f"no delayed probe was observed on {listing(set(after) - set(late)) or 'any link'}")
        link = min(late, key=lambda link: late[link])
        return (
            f"the fastest probe ({listing([link])}) took {late[link] * 1000:.1f} ms, against"
            f" {before[link] * 1000:.1f} ms before the fault; {counted(len(links), 'link')} delayed"
        )

    async def _measure(self, links: Collection[Link], effect: Callable[[LinkCounts], int]) -> dict[Link, int]:
        counts = await asyncio.gather(*map(_capable(self._place).link_counts, links))
        return {link: effect(count) for link, count in zip(links, counts, strict=True)}

    async def _grown(
        self, before: dict[Link, int], effect: Callable[[LinkCounts], int], budget_s: float
    ) -> dict[Link, int]:
        """Wait until a counter increases on any link, and return the increase per link. Raises Skipped on timeout.

        `effect` selects the counter, and `before` has its earlier value for each link.
        """
        clock = asyncio.get_running_loop().time
        deadline = clock() + budget_s
        while True:
            after = await self._measure(before, effect)
            grown = {link: after[link] - count for link, count in before.items() if after[link] > count}
            if grown:
                return grown
            if clock() > deadline:
                raise Skipped(f"no traffic was affected on {counted(len(before), 'link')} within {budget_s:g} s")
            await asyncio.sleep(TRAFFIC_POLL_S)

    async def undo(self, fault: Fault) -> None:
        await self._shapings.drop(fault.id)

    async def confirm(self, fault: Fault) -> str:
        return await self._probes.confirm_healed(links_of(fault.detail["cuts"]))


class Resets:
    """Resets connections repeatedly."""

    kind = RESET

    def __init__(self, place: Place, nodes: Sequence[str], cuts: CutLinks) -> None:
        self._place = place
        self._nodes = tuple(nodes)
        self._probes = Probes(place, nodes, cuts)
        self._background = BackgroundTasks()
        self._counts: dict[str, int] = {}

    async def prepare(self, planned: PlannedFault) -> Fault:
        aim = await select_links(self._place, self._nodes, planned)
        summary = aim.describe(self.kind, self._nodes)
        return Fault(planned.id, self.kind, aim.around, aim.detail(), aim.explicit(planned.spec), summary)

    async def apply(self, fault: Fault) -> str:
        links = links_of(fault.detail["cuts"])
        await self._probes.require_no_bypass(links)
        count = self._counts[fault.id] = await _capable(self._place).reset_links(links)
        if count == 0:
            raise Inapplicable(f"there was no connection to reset on the fault's {counted(len(links), 'link')}")
        self._background.start(fault.id, self._reset(fault))
        return f"{counted(count, 'connection')} reset at the start of the fault"

    async def _reset(self, fault: Fault) -> None:
        draws = random.Random(f"{fault.id}/{fault.explicit}")
        while True:
            await sleep_random(fault.explicit.span_ms("interval"), draws)
            self._counts[fault.id] += await _capable(self._place).reset_links(links_of(fault.detail["cuts"]))

    async def undo(self, fault: Fault) -> None:
        await self._background.stop(fault.id)

    async def confirm(self, fault: Fault) -> str:
        count = self._counts.pop(fault.id, 0)
        links = links_of(fault.detail["cuts"])
        return f"{counted(count, 'connection')} reset in total; {await self._probes.confirm_healed(links)}"
