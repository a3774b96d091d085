"""Faults on the services of a deployment that are not nodes, such as a balancer or a coordination cluster.

They are hit only by faults that name them. Such a fault's detail tells the checker which names are not nodes
(`services`), and whether the whole service may be unavailable because of it (`outage`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol, runtime_checkable

from cluster.container_spec import Role, Tier
from cluster.places.base import Link
from nemesis import kinds
from nemesis.spec import FaultSpec

#: The kinds of fault that can name such a service.
KINDS = tuple(name for name, kind in kinds.KINDS.items() if kind.hits_services)


@runtime_checkable
class SupportsTiers(Protocol):
    """A place whose methods for processes and cuts also accept the services of its `tiers`."""

    tiers: Sequence[Tier]


def of(place: object) -> list[str]:
    """Return the services of the place that are not nodes."""
    return [name for tier in getattr(place, "tiers", ()) for name in tier.services]


def named(spec: FaultSpec, services: Collection[str]) -> list[str]:
    """Return those of the services that the fault names."""
    names = {*(spec.target if isinstance(spec.target, tuple) else ()), *(end for cut in spec.cuts or () for end in cut)}
    return [name for name in services if name in names]


def detail(place: object, lost: Collection[str], involved: Collection[str] = ()) -> dict[str, object]:
    """Return the detail of a fault by which the nodes lose the services in `lost`; {} if it affects only nodes."""
    if not (services := [name for name in of(place) if name in lost or name in involved]):
        return {}
    assert isinstance(place, SupportsTiers)
    counts = ((tier, len(set(tier.services).intersection(lost))) for tier in place.tiers)
    # Only a coordination cluster is known to do without a minority of its members.
    outage = any(2 * hit >= len(tier.services) if tier.role is Role.COORDINATION else hit for tier, hit in counts)
    return {"services": services, "outage": outage}


def cut_detail(place: object, nodes: Sequence[str], links: Collection[Link]) -> dict[str, object]:
    """Return the detail of a partition. The nodes lose a service that is cut off from at least half of them."""
    pairs = set(map(frozenset, links))
    lost = [name for name in of(place) if 2 * sum(frozenset((name, node)) in pairs for node in nodes) >= len(nodes)]
    return detail(place, lost, {end for link in links for end in link})
