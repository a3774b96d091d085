"""Finds the services that a project's nodes depend on, such as their database and a pooler in front of it.

1. A service uses another if it has that one in `depends_on` or `links`, or its host name in the command or environment.
2. What the nodes use is a backend, also through their sidecars, the jobs that they wait for, or another backend.
3. An address may also be in an image or a mounted file. So a well-known database or pooler is a backend too, unless
   the file shows only that an unrelated service uses it, or it belongs to the nodes' own kind of server.
4. Monitoring is never a backend. Nor is a service that waits for the nodes, such as a balancer that they advertise.

A wrong guess of a backend costs only time, whereas one that is missed goes untested.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.compose.programs import Services, command_line, described, is_sentinel, words_of

_DATABASES = frozenset(
    words_of("cassandra cockroach consul database db dragonfly dynamodb etcd foundationdb keeper keydb mariadb")
    + words_of("memcached minio mongo mongodb mssql mysql nats percona postgres postgresql redis scylla store tikv")
    + words_of("valkey zk zoo zookeeper maxscale pgbouncer pgcat pgpool proxysql")
)
_MONITORING = frozenset(
    words_of("adminer commander datadog exporter fluent fluentd grafana jaeger loki opentelemetry otel")
    + words_of("pgadmin prometheus statsd ui zipkin")
)


def among(services: Services, nodes: Sequence[str], groups: Sequence[Sequence[str]]) -> set[str]:
    """Return the backends in `groups`, which has the other long-running services in groups of equals."""
    possible = [group for group in groups if _may_be_backend(services, nodes, group)]
    beside_nodes = {f"service:{node}" for node in nodes}
    sidecars = [name for name, service in services.items() if service.get("network_mode") in beside_nodes]
    unclaimed = [
        name for group in possible if _is_unclaimed_database(services, nodes, group, possible) for name in group
    ]
    found = set(unclaimed)
    jobs = {name for node in nodes for name in _awaited_by(services[node])}.difference(*groups)
    users = [*nodes, *sidecars, *jobs.intersection(services), *unclaimed]
    while users:
        used = _used_by(services, users)
        users = [name for group in possible if used.intersection(group) for name in group if name not in found]
        found.update(users)
    return found


def _may_be_backend(services: Services, nodes: Sequence[str], group: Sequence[str]) -> bool:
    if described(services, group) & _MONITORING:
        return False
    return all(_awaited_by(services[name]).isdisjoint(nodes) for name in group)


def _is_unclaimed_database(
    services: Services, nodes: Sequence[str], group: Sequence[str], groups: Sequence[Sequence[str]]
) -> bool:
    """Return whether rule 3 applies to the group."""
    if not described(services, group) & _DATABASES - described(services, nodes):
        return False
    if any(is_sentinel(name, services[name]) for name in group):
        return False
    others = [name for other in groups if other is not group for name in other]
    return _used_by(services, others).isdisjoint(group) and _used_by(services, group).isdisjoint(nodes)


def _used_by(services: Services, users: Collection[str]) -> set[str]:
    words: set[str] = set()
    for user in users:
        service = services[user]
        texts = [*command_line(service), *map(str, (service.get("environment") or {}).values())]
        words.update(re.findall(r"[\w.-]+", " ".join(texts)), _awaited_by(service))
    return {name for name, service in services.items() if words & _host_names(name, service)}


def _awaited_by(service: Document) -> set[str]:
    return {*service.get("depends_on", ()), *(link.partition(":")[0] for link in service.get("links", ()))}


def _host_names(name: str, service: Document) -> set[str]:
    names = {name, service.get("container_name", name), service.get("hostname", name)}
    for settings in filter(None, (service.get("networks") or {}).values()):
        names.update(settings.get("aliases", ()), [settings.get("ipv4_address", name)])
    return names
