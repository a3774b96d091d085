"""The description of a user's own containers, as given by `image:` or `compose:` in a scenario."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from enum import StrEnum

#: Service names that could be mistaken for a numbered node, a client or a directory.
_AMBIGUOUS = re.compile(r"(?i)(n|client-)\d+|\.+")

#: The names of the commands that implement the faults `transfer` and `membership`.
TRANSFER, REMOVE_MEMBER, ADD_MEMBER = "transfer", "remove-member", "add-member"

LOCKD_REPOSITORY = "fencepost/lockd"


@dataclass(frozen=True, slots=True)
class Probe:
    """A question to a node, whose answer counts if the probe succeeds and its output contains `match`.

    In `command` and `match`, `{node}` stands for the node's name.
    """

    #: The path of a GET request, which succeeds with a 2xx status.
    http: str | None = None
    #: The port of that request; None: the client port.
    port: int | None = None
    #: A command to run in the node's container instead, which succeeds with exit code 0.
    command: tuple[str, ...] = ()
    #: A regular expression.
    match: str = ""


#: A released name.
LeaderProbe = Probe


class Role(StrEnum):
    """What a group of services does in a Compose project."""

    NODES = "nodes"
    COORDINATION = "coordination"
    BALANCER = "balancer"
    OTHER = "other service"
    #: It has no address of its own.
    SIDECAR = "sidecar"
    JOB = "one-shot job"


@dataclass(frozen=True, slots=True)
class Tier:
    """A group of equal services, such as the members of an etcd cluster."""

    role: Role
    services: tuple[str, ...]
    #: Whether the nodes depend on these services.
    is_backend: bool = False

    @property
    def is_store(self) -> bool:
        """Whether these services may hold the nodes' state."""
        return self.is_backend and self.role is not Role.BALANCER

    @property
    def takes_faults(self) -> bool:
        """Whether faults may name these services, although they are not nodes."""
        long_running = self.role in (Role.COORDINATION, Role.BALANCER, Role.OTHER)
        return long_running and not any(map(_AMBIGUOUS.fullmatch, self.services))


@dataclass(frozen=True, slots=True)
class Deployment:
    """A user's containers under test: either Compose `files` or a single `image`."""

    #: Absolute paths of Compose files, later ones overriding earlier ones.
    files: tuple[str, ...] = ()
    #: The services that are the cluster's nodes, each as NAME or NAME:PORT.
    services: tuple[str, ...] = ()
    image: str | None = None
    #: The command for an image. `{node}` stands for the node's host name, and Compose expands `$VARIABLE`.
    command: tuple[str, ...] = ()
    environment: tuple[tuple[str, str], ...] = ()
    #: The container port that clients connect to; None: it is inferred.
    port: int | None = None
    #: An image reference that replaces every image of the same repository, such as the subject of an audit.
    substitute: str | None = None
    leader: Probe | None = None
    #: Values for the variables that Compose expands, where the environment does not set them.
    variables: tuple[tuple[str, str], ...] = ()
    #: The directories of a node that disk faults apply to, with `{node}` for its name; none: all its volumes.
    data: tuple[str, ...] = ()
    #: The release that the nodes start on if the run has an `upgrade` fault, as an image reference.
    previous: str | None = None
    #: The operators' commands by name, which run in a node's container. See `nemesis.faults.commands`.
    commands: tuple[tuple[str, tuple[str, ...]], ...] = ()
    #: Derived from the files when a scenario is loaded.
    tiers: tuple[Tier, ...] = field(default=(), compare=False)
    #: Its pattern has the groups `position` and `digest`.
    replica: Probe | None = None
    #: The system that can ask the nodes for their leader, if the scenario names none. Derived like `tiers`.
    known_server: str | None = field(default=None, compare=False)
    #: Whether the one file is the copy that a run stored, which has no sources. Derived like `tiers`.
    is_recorded: bool = field(default=False, compare=False)

    def other_services(self) -> tuple[str, ...]:
        """Return the services other than nodes that can be killed, paused and partitioned."""
        return tuple(name for tier in self.tiers if tier.takes_faults for name in tier.services)

    def backends(self) -> tuple[str, ...]:
        """Return those of `other_services` that the nodes depend on. They also take link and disk faults."""
        return tuple(name for tier in self.tiers if tier.takes_faults and tier.is_backend for name in tier.services)

    def stores(self) -> tuple[Tier, ...]:
        """Return the tiers of the backends, without balancers."""
        return tuple(tier for tier in self.tiers if tier.takes_faults and tier.is_store)

    def compose_environment(self) -> dict[str, str]:
        return {**dict(self.variables), **os.environ}

    def node_names(self) -> tuple[str, ...] | None:
        """Return the services' names; None if the nodes must be numbered, because a name could be mistaken."""
        names = tuple(entry.partition(":")[0] for entry in self.services)
        return None if any(map(_AMBIGUOUS.fullmatch, names)) else names


def split_reference(reference: str) -> tuple[str, str | None]:
    """Return an image's repository and its tag. A registry's port is not a tag."""
    name = reference.partition("@")[0]
    repository, colon, tag = name.rpartition(":")
    return (repository, tag) if colon and "/" not in tag else (name, None)
