"""The lock services that can be tested, by name."""

from __future__ import annotations

from types import MappingProxyType

from cluster.registry import UnknownNameError, resolve
from cluster.systems.base import NodeCounts, System, node_counts

_BUILTIN = MappingProxyType(
    {
        "lockd": "cluster.systems.lockd:Lockd",
        "redis": "cluster.systems.redis:Redis",
        "redis-independent": "cluster.systems.redis:RedisIndependent",
        "redis-sentinel": "cluster.systems.redis:RedisSentinel",
        "redis-cluster": "cluster.systems.redis_cluster:RedisCluster",
        "valkey": "cluster.systems.valkey:Valkey",
        "etcd": "cluster.systems.etcd:Etcd",
        "zookeeper": "cluster.systems.zookeeper:ZooKeeper",
        "postgresql": "cluster.systems.postgresql:PostgreSQL",
        "postgresql-pgbouncer": "cluster.systems.postgresql:PgBouncer",
        "mariadb": "cluster.systems.mariadb:MariaDB",
        "mysql": "cluster.systems.mysql:MySQL",
        "nats": "cluster.systems.nats:Nats",
        "consul": "cluster.systems.consul:Consul",
        "mongodb": "cluster.systems.mongodb:MongoDB",
        "s3": "cluster.systems.s3:S3",
        "kubernetes": "cluster.systems.kubernetes:Kubernetes",
        "files": "cluster.systems.files:Files",
    }
)
#: The system of a server that has no module; it cannot be launched, so `names` omits it.
GENERIC = "tcp"


def names() -> tuple[str, ...]:
    return tuple(_BUILTIN)


def is_shipped(name: str) -> bool:
    """Return whether the system is a known server, and neither a plugin's nor the user's own."""
    return name in _BUILTIN and name != GENERIC


def default_nodes(name: str) -> int:
    """Return the system's default number of nodes, or the general default for an unknown name."""
    try:
        return node_counts(create(name)).default
    except UnknownNameError:
        return NodeCounts().default


def create(name: str, mutant: str | None = None, version: str | None = None) -> System:
    """Return the shipped system `name`, or the user's `package.module:Class`. `mutant` selects a broken variant, and
    `version` a `Server`'s version or lockd's image.

    The class is called without arguments, or with `mutant=` if one is selected. Raises UnknownNameError.
    """
    factory = resolve("system", _BUILTIN, "cluster.systems.server:Tcp" if name == GENERIC else name)
    try:
        system: System = factory() if mutant is None else factory(mutant=mutant)
    except (TypeError, ValueError) as problem:
        what = "no arguments" if mutant is None else f"mutant={mutant!r}"
        raise UnknownNameError(f"system {name!r} can't be instantiated with {what}: {problem}") from problem
    if version is not None and hasattr(system, "wanted"):
        system.wanted = version
    return system
