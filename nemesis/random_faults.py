"""The fault `random`, which expands into other faults drawn from the seed.

This is swarm testing (Groce, Zhang, Eide, Chen and Regehr, ISSTA 2012). If every run mixes all kinds, none is exercised
deeply, and one fault undoes what another sets up. Each `random` therefore first picks about half of the kinds and an
intensity. It then draws faults of those kinds, with their targets, shapes and options. The result is ordinary specs, so
the plan and the resolved schedule never contain `random`.

Kinds that break a scenario's assumptions (bounded clock error, no disk rollback) are used only if `kinds` names them,
because a run whose violations are exempt proves little.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from cluster.places.base import Capability
from nemesis import kinds
from nemesis.kinds import KINDS, RANDOM, TargetType
from nemesis.spec import (
    CLIENT_TARGETS,
    FOR_NS_MIN,
    SHAPES,
    TARGETS,
    FaultSpec,
    fits,
    needed_by,
    starts_ns,
    validate,
    with_default_clock,
)

MS = 1_000_000

#: What `nemesis: random` means: a fault about every five seconds, which lasts about three.
RANDOM_THROUGHOUT = FaultSpec(RANDOM, every_ns=5_000 * MS, for_ns=3_000 * MS)

#: Never drawn unless they are named.
ONLY_WHEN_NAMED = frozenset(name for name, kind in KINDS.items() if kind.random is None or kind.random.only_named)

#: The kinds that take a node away, with their shapes.
OUTAGES = ((kinds.KILL, None), (kinds.PARTITION, "one"), (kinds.PAUSE, None))

#: The time to find and pause a holder before an outage.
PAUSE_LEAD_NS = 200 * MS

#: Retries, because a random shape or target may not fit a small cluster.
ATTEMPTS_MAX = 50


def expand(
    specs: Iterable[FaultSpec],
    seed: int,
    nodes: Sequence[str],
    time_limit_ns: int,
    capabilities: Collection[Capability] = tuple(Capability),
    clients: int | None = None,
    has_leader: bool = True,
    failovers: bool = False,
    pause_holder: bool = False,
) -> tuple[FaultSpec, ...]:
    """Return the specs with each `random` expanded, deterministically for a given seed, and their clocks chosen.

    With `failovers`, every second fault of a `random` without `kinds` takes away the leader or, if none is known, each
    node in turn. That is for runs in real time, which have too few faults to hit the leader by chance. With
    `pause_holder`, a client is paused just before, so that it still holds its lock when another node takes over.
    """
    seen: Counter[FaultSpec] = Counter()
    expanded: list[FaultSpec] = []
    for spec in specs:
        if spec.fault != RANDOM:
            expanded.append(spec)
            continue
        draws = random.Random(f"{seed}/random/{spec}/{seen[spec]}")
        seen[spec] += 1
        on = _kinds_on(spec, draws, capabilities, nodes)
        if not on:  # no kind is supported here; validation reports that
            continue
        intensity = draws.uniform(0.5, 1.5)
        for number, start_ns in enumerate(starts_ns(spec, time_limit_ns - FOR_NS_MIN)):
            if failovers and number % 2 == 0 and not spec.named_kinds:
                target = "leader" if has_leader else (nodes[(seed + number // 2) % len(nodes)],)
                kind, shape = draws.choice(OUTAGES)
                outage = FaultSpec(kind, target, shape, at_ns=start_ns + PAUSE_LEAD_NS, for_ns=spec.for_ns)
                if not validate(outage, nodes, time_limit_ns, capabilities, clients, has_leader=has_leader):
                    pause = FaultSpec(kinds.CLIENT_PAUSE, "holder", at_ns=start_ns, for_ns=spec.for_ns)
                    expanded += [pause, outage] if pause_holder else [outage]
                    continue
            drawn = _draw(on, spec, start_ns, intensity, draws)
            attempts = 0
            while (
                validate(drawn, nodes, time_limit_ns, capabilities, clients, has_leader=has_leader)
                and attempts < ATTEMPTS_MAX
            ):
                drawn = _draw(on, spec, start_ns, intensity, draws)
                attempts += 1
            if attempts < ATTEMPTS_MAX:
                expanded.append(drawn)
    return tuple(with_default_clock(spec, capabilities) for spec in expanded)


def _kinds_on(
    spec: FaultSpec, draws: random.Random, capabilities: Collection[Capability], nodes: Sequence[str]
) -> list[str]:
    named = dict(spec.options).get("kinds")
    pool = [str(name) for name in named] if isinstance(named, tuple) else [k for k in KINDS if k not in ONLY_WHEN_NAMED]
    usable = [kind for kind in pool if needed_by(kind, capabilities) in (None, *capabilities)]
    drawn = [kind for kind in usable if draws.random() < 0.5]
    fitting = [kind for kind in usable if fits(kind, nodes)]
    return drawn if any(kind in fitting for kind in drawn) else draws.sample(fitting, min(1, len(fitting)))


def _draw(on: Sequence[str], spec: FaultSpec, start_ns: int, intensity: float, draws: random.Random) -> FaultSpec:
    kind = draws.choice(on)
    late_ns = int(draws.random() * 0.3 * (spec.every_ns or 0))
    lasts_ns = max(FOR_NS_MIN, int(spec.for_ns * intensity * draws.uniform(0.5, 1.5)))
    shape, target = _where(kind, draws)
    how = KINDS[kind].random  # validation rejects a named kind without one
    options = {} if how is None else how.options(draws, intensity)
    return FaultSpec(
        kind,
        target,
        shape,
        at_ns=(start_ns + late_ns) // MS * MS,
        for_ns=lasts_ns // MS * MS,
        options=tuple(sorted(options.items())),
    )


def _where(kind: str, draws: random.Random) -> tuple[str | None, str | None]:
    match KINDS[kind].aims:
        case TargetType.LINKS if kind == kinds.PARTITION or draws.random() < 0.5:
            return draws.choice(tuple(SHAPES)), None
        case TargetType.CLIENTS:
            return None, draws.choice(CLIENT_TARGETS)
    return None, draws.choice(tuple(KINDS[kind].targets or TARGETS))
