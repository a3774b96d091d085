"""Decides what a lock is expected to survive when its adapter or system does not say.

The first declaration wins: the adapter's `promises`, the system's `promises`, then the system's documented `limits`.
Without one, a replicated service must survive a failover, the loss of a minority and jumps of its wall clocks, because
that is why it is replicated. A single server must survive a restart.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from checker.promises import EVERYTHING
from cluster import systems
from cluster.registry import UnknownNameError
from cluster.systems.base import Feature, features, limits_of, promises_of, redirects_clients
from fencepost.scenario.model import Scenario

#: The promises that depend on the servers, rather than on the client.
INHERITED = ("survives", "clock", "expiry_factor", "connects_to", "fsync")
#: Those that are inherited only under `lease: session`.
_OF_SESSIONS = ("session", "on_disconnect")
_SINGLE_SERVER = "the default for a single server"

Declaration = tuple[str, Mapping[str, Any]]


def completed(scenario: Scenario, declared: Mapping[str, Any]) -> dict[str, Any]:
    """Return the promises `declared` by the scenario's adapter or system, with the missing INHERITED ones added."""
    sources = _declarations(scenario, declared)
    names = (*INHERITED, *_OF_SESSIONS) if declared.get("lease") == "session" else INHERITED
    inherited = {name: said[name] for _, said in reversed(sources) for name in names if name in said}
    return {**declared, **inherited, "declared_by": next(who for who, said in sources if "survives" in said)}


def wall_clock_limit(scenario: Scenario, declared: Mapping[str, Any]) -> str | None:
    """Return who declares that leases follow the servers' wall clocks; None if the lock must survive their jumps."""
    clocks = ((who, said["clock"]) for who, said in _declarations(scenario, declared) if "clock" in said)
    who, clock = next(clocks, (_SINGLE_SERVER, "wall"))
    return who if clock == "wall" else None


def _declarations(scenario: Scenario, declared: Mapping[str, Any]) -> list[Declaration]:
    found: list[Declaration] = [] if scenario.library is None else [(f"the adapter {scenario.library}", declared)]
    try:
        system = systems.create(scenario.system)
    except UnknownNameError:  # validation reports it
        pass
    else:
        monotonic = {"clock": "monotonic"} if Feature.NO_WALL_CLOCK in features(system) else {}
        roaming = {"connects_to": "any"} if redirects_clients(system) else {}
        said = {**limits_of(system), **monotonic, **roaming, **(promises_of(system) or {})}
        found.append((f"the system {scenario.system}", said))
    if scenario.nodes > 1:
        return [*found, ("the default for a cluster", {"survives": EVERYTHING, "clock": "monotonic"})]
    return [*found, (_SINGLE_SERVER, {"survives": ("restart",)})]
