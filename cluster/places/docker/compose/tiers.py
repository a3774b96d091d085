"""Sorts the services of a Compose project into tiers, as its author would describe them.

A Compose file does not say what its services are for, so this module goes by convention:

1. Jobs and other clients of the servers are set apart, by the rules in `clients`. They are never nodes.
2. Long-running services form a *group* if they run the same program from the same image, or if their names differ only
   in a number or a replication role, as pg1 and pg2 or redis-master and redis-replica do.
3. A group is a balancer or a coordination cluster if its name, image or program says so.
4. The nodes are the only group that fits the system. If several might, none is chosen and the user is asked.
5. The groups that the nodes depend on are marked, by the rules in `backends`.

The result is printed before a run, and `services` overrides the choice of nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import chain

from cluster.container_spec import Role, Tier
from cluster.places.docker.compose import backends
from cluster.places.docker.compose.clients import Clients
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.programs import (
    Services,
    compatible_with,
    described,
    family_of,
    image_name_of,
    image_of,
    is_sentinel,
    program_of,
    scale,
    stem_of,
    words_of,
)

_BALANCERS = frozenset(
    words_of("balancer caddy envoy haproxy lb loadbalancer maxscale nginx pgbouncer pgcat pgpool proxysql traefik")
)
_COORDINATORS = frozenset(words_of("consul etcd keeper zk zoo zookeeper"))
#: The system whose clients connect to the sentinels, which come last among its nodes.
_WITH_SENTINELS = "redis-sentinel"


def of(services: Services, nodes: Sequence[str], system: str) -> tuple[Tier, ...]:
    """Return the tiers of a project whose nodes are known, beginning with those."""
    rest = [[name for name in group if name not in nodes] for group in groups(services, system)]
    rest = [group for group in rest if group]
    clients = Clients(services, system)
    needed = backends.among(services, nodes, [group for group in rest if clients.others.isdisjoint(group)])
    if all(role(services, group) is Role.BALANCER for group in rest if group[0] in needed):
        needed = set()  # with no store behind it, a balancer leads to the nodes
    found = [Tier(Role.NODES, tuple(nodes))]
    found += [Tier(role(services, group), tuple(group), is_backend=group[0] in needed) for group in rest]
    jobs = clients.jobs
    sidecars = [name for name, one in services.items() if _is_sidecar(one) and scale(one) and name not in jobs]
    found += [Tier(Role.SIDECAR, tuple(sorted(sidecars))), Tier(Role.JOB, tuple(sorted(jobs.difference(nodes))))]
    return tuple(sorted((tier for tier in found if tier.services), key=lambda tier: list(Role).index(tier.role)))


def choose_nodes(services: Services, system: str) -> list[str]:
    """Return the services that are clearly the lock servers; [] if that is in doubt."""
    clients = Clients(services, system)
    every = [group for group in groups(services, system) if clients.others.isdisjoint(group)]
    unbalanced = (group for group in every if role(services, group) is not Role.BALANCER)
    found = [group for group in unbalanced if not all(map(clients.is_worker, group))] or every
    sentinels = [name for name in chain(*found) if is_sentinel(name, services[name])]
    if system in ("redis", _WITH_SENTINELS):
        found = [group for group in found if not set(group) <= set(sentinels)]
    fitting = _named_after(services, found, system) or _most_likely(services, found, system)
    if len(fitting) != 1 or _shares_image(services, fitting[0], found):
        return []
    (chosen,) = fitting
    return [*(name for name in chosen if name not in sentinels), *sentinels] if system == _WITH_SENTINELS else chosen


def _named_after(services: Services, found: Sequence[list[str]], system: str) -> list[list[str]]:
    """Return the groups whose names say most clearly that they run the system."""
    family = family_of(system)

    def words(group: Sequence[str]) -> Collection[str]:
        # A lone image such as cp-zookeeper counts, but not one such as redis-exporter.
        return described(services, group) if group[1:] else words_of(image_name_of(services[group[0]]))[-1:]

    return (
        [group for group in found if image_name_of(services[group[0]]) in family]
        or [group for group in found if family.intersection(words(group))]
        or [group for group in found if _is_compatible(services, group, system)]
    )


def _most_likely(services: Services, found: list[list[str]], system: str) -> list[list[str]]:
    """Return the groups that may be the nodes, given that none is named after the system."""
    if system != "tcp":  # the system says that the lock is not in there
        found = [group for group in found if role(services, group) is not Role.COORDINATION] or found
    replicated = [group for group in found if group[1:]]
    if len(replicated) > 1:  # the team's own code, rather than the store behind it
        return [group for group in replicated if "build" in services[group[0]]]
    return replicated or found


def _shares_image(services: Services, chosen: Sequence[str], found: Sequence[list[str]]) -> bool:
    """Return whether another program runs in the same image. It may be a tool, or another kind of node."""
    unexplained = (group for group in found if group is not chosen and role(services, group) is Role.OTHER)
    return any(image_of(services[group[0]]) == image_of(services[chosen[0]]) for group in unexplained)


def _is_compatible(services: Services, group: Sequence[str], system: str) -> bool:
    """Return whether the group's names or images end in that of a server with the system's protocol."""
    servers = compatible_with(system)
    endings = ({*stem_of(name)[-1:], *stem_of(image_name_of(services[name]))[-1:]} for name in group)
    return all(ending & servers for ending in endings)


def groups(services: Services, system: str) -> list[list[str]]:
    """Return the long-running services that have an address of their own, in groups of equals."""
    clients = Clients(services, system)
    found: list[tuple[set[object], list[str]]] = []
    for name, service in sorted(services.items()):
        if name in clients.jobs or not scale(service) or _is_sidecar(service):
            continue
        # Clients of a single Redis must not be sent to its sentinels.
        apart = (
            system == "redis" and is_sentinel(name, service),
            not _BALANCERS.isdisjoint(words_of(name)),
            name in clients.others,
        )
        marks: set[object] = {(apart, image_of(service), program_of(name, service, system))}
        marks.add((apart, stem_of(name) or image_of(service)))  # primary and replica have no stem
        alike = [group for group in found if group[0] & marks]
        found = [group for group in found if group not in alike]
        found.append((marks.union(*(one for one, _ in alike)), [name, *(one for _, more in alike for one in more)]))
    return sorted(sorted(names) for _, names in found)


def role(services: Services, group: Sequence[str]) -> Role:
    """Return the role of a group that is not the nodes."""
    words = described(services, group)
    if words & _BALANCERS and "exporter" not in words:
        return Role.BALANCER
    sentinels = all(is_sentinel(name, services[name]) for name in group)
    return Role.COORDINATION if sentinels or (words & _COORDINATORS and "exporter" not in words) else Role.OTHER


def _is_sidecar(service: Document) -> bool:
    return bool(service.get("network_mode", "bridge") != "bridge")
