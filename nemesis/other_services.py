"""Faults on the services of a deployment that are not nodes, such as a database or a balancer.

The nodes' own injectors make them. A *backend*, which the nodes depend on, has a node's link proxies and faulty disk.
The other services do not: through a proxy, a balancer's connection check would take a dead node for a live one.

Targets such as `all` choose only nodes. The detail of a fault that touches another service tells the checker:

services    the names that are not nodes
outage      whether it hits so much of a tier that every node may feel it
stores      all members of each store that it touches, if any
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol, runtime_checkable

from cluster.container_spec import Role, Tier
from cluster.places.base import DISK_FAULTS, SHAPING, Link
from nemesis import kinds
from nemesis.spec import FaultSpec

#: The kinds of fault that can name any such service.
KINDS = tuple(name for name, kind in kinds.KINDS.items() if kind.hits_services)
#: Those that can name a backend. The rest concern the nodes' clients, leader, members or release.
BACKEND_KINDS = tuple(
    name for name, kind in kinds.KINDS.items() if kind.hits_services or kind.needs in SHAPING | DISK_FAULTS
)


@runtime_checkable
class SupportsTiers(Protocol):
    """A place whose methods for faults also accept the services of its `tiers`."""

    tiers: Sequence[Tier]


def _tiers(place: object) -> Sequence[Tier]:
    return getattr(place, "tiers", ())


def of(place: object) -> list[str]:
    """Return the services of the place that are not nodes."""
    return [name for tier in _tiers(place) for name in tier.services]


def backends(place: object) -> list[str]:
    """Return the services that the place's nodes depend on."""
    return [name for tier in _tiers(place) if tier.is_backend for name in tier.services]


def named(spec: FaultSpec, services: Collection[str]) -> list[str]:
    """Return those of the services that the fault names."""
    names = {*(spec.target if isinstance(spec.target, tuple) else ()), *(end for cut in spec.cuts or () for end in cut)}
    return [name for name in services if name in names]


def detail(place: object, lost: Collection[str], involved: Collection[str] = ()) -> dict[str, object]:
    """Return the detail of a fault that hinders the services in `lost`; {} if it affects only nodes."""
    if not (services := [name for name in of(place) if name in lost or name in involved]):
        return {}
    touched = [tier for tier in _tiers(place) if set(tier.services).intersection(services)]
    found: dict[str, object] = {"services": services, "outage": any(_is_out(tier, lost) for tier in touched)}
    if stores := [list(tier.services) for tier in touched if tier.is_store]:
        found["stores"] = stores
    return found


def _is_out(tier: Tier, lost: Collection[str]) -> bool:
    hit = len(set(tier.services).intersection(lost))
    # Only a coordination cluster is known to do without a minority of its members.
    return 2 * hit >= len(tier.services) if tier.role is Role.COORDINATION else hit > 0


def cut_detail(place: object, nodes: Sequence[str], links: Collection[Link]) -> dict[str, object]:
    """Return the detail of a fault of these links.

    It hinders a service if it has its links to at least half of the nodes. For a backend, half of any tier of backends
    counts too: a member needs its peers, and a pooler its database.
    """
    pairs = set(map(frozenset, links))

    def is_apart(service: str, group: Sequence[str]) -> bool:
        return 2 * sum(frozenset((service, other)) in pairs for other in group) >= len(group)

    groups = [tier.services for tier in _tiers(place) if tier.is_backend]
    lost = [name for name in of(place) if is_apart(name, nodes)]
    lost += [name for name in backends(place) if any(is_apart(name, group) for group in groups)]
    return detail(place, lost, {end for link in links for end in link})
