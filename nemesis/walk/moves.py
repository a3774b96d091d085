"""Draws the faults of a walk. Each kind's `move` says what part it plays, and how its options are drawn.

Left out are the faults that break what any replicated service assumes, such as a wiped disk or corrupted packets, and
those at single requests, which `fencepost test` tries one by one.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping
from dataclasses import replace

from checker.faults.fault_scope import MESSAGES_PER_CALL, NEGLIGIBLE_NS
from cluster.faulty.power import Keeps
from cluster.quantities import NS_PER_MS
from nemesis import kinds
from nemesis.drawing import Move, Options, Value
from nemesis.drawing import Part as Part
from nemesis.spec import FaultSpec

_MOVES = [(name, kind.move) for name, kind in kinds.KINDS.items() if kind.move is not None]
MOVES: Mapping[str, Move] = dict(sorted(_MOVES, key=lambda named: named[1].rank))
#: On one machine, a message or a sync takes a fraction of a millisecond, and so do the races around it. This is the
#: longest delay that the checker takes for a healthy system's, so it exempts nothing.
SLIGHT_MS = (NEGLIGIBLE_NS - 1) // MESSAGES_PER_CALL // NS_PER_MS
SLIGHT: Mapping[str, Options] = {
    kinds.DELAY: {"delay": (SLIGHT_MS // 2, SLIGHT_MS)},
    kinds.DISK_SLOW: {"slow": (SLIGHT_MS // 2, SLIGHT_MS)},
}
#: Past the end of a search's longest lease.
JUMP_NS = 120 * 10**9


def outages(named: Iterable[str]) -> list[str]:
    """Return those of the kinds that take nodes away entirely."""
    return [kind for kind in named if kind in MOVES and MOVES[kind].part is Part.OUTAGE]


def draw(kind: str, nodes: tuple[str, ...], draws: random.Random, **more: Value) -> FaultSpec:
    """Return a fault of this kind on these nodes, unless the kind has targets of its own."""
    options = tuple(sorted({**MOVES[kind].options(draws), **more}.items()))
    if kinds.KINDS[kind].aims is kinds.TargetType.CLIENTS:
        return FaultSpec(kind, "one", options=options)
    if kind == kinds.TRANSFER:
        return FaultSpec(kind, "follower", options=options)
    shape = "one" if kind == kinds.PARTITION else None
    return FaultSpec(kind, nodes, shape, options=options)


def prompt(partition: FaultSpec) -> FaultSpec:
    """Return the partition with links that work again as soon as it is healed."""
    return replace(partition, options=tuple(sorted((*partition.options, (kinds.RESUME, kinds.PROMPT)))))


def crash(kind: str, nodes: tuple[str, ...]) -> FaultSpec:
    """Return a kill or a power cut that waits for nothing."""
    return FaultSpec(kind, nodes, options=(("keeps", Keeps.SETUP.value),) if kind == kinds.POWER_CUT else ())


def sample(kind: str) -> FaultSpec:
    """Return a fault that needs the same of its place as all that a walk draws of this kind."""
    return draw(kind, (), random.Random(0))
