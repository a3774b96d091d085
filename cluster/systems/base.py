"""The interface of a lock service: how to start it, probe it, find its leader and connect a client.

One module per system implements `System`; nothing else in the testbed knows a system by name.
"""

from __future__ import annotations

import hashlib
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol, runtime_checkable

import msgspec

from cluster.address import MAIN_PORT as MAIN_PORT
from cluster.address import Address as Address


class Feature(StrEnum):
    """Optional abilities that faults rely on. A system lists them in `features`, which defaults to none."""

    #: A node reads its lease clock from the file `NodeView.clock` (see `cluster.node.clock`).
    LEASE_CLOCK = "lease-clock"
    #: The file `NodeView.disk` controls a node's disk (see `cluster.faulty`).
    DISK = "disk"
    #: Peer messages are frames with a four-byte, big-endian length prefix.
    FRAMES = "frames"
    #: Leadership is moved on request (`MovesLeadership`).
    TRANSFER = "transfer"
    #: Nodes are removed and added while it runs (`ChangesMembers`).
    MEMBERS = "members"
    #: Nodes detect and reject corrupted peer messages.
    SEALED = "sealed"
    #: All persistent state is in `NodeView.data`, which may be on a faulty disk.
    DATA = "data"
    #: A node listens on more than one port (`HasPorts`).
    PORTS = "ports"
    #: No lease depends on the wall clock, so shifting that clock earns no exemption.
    NO_WALL_CLOCK = "no-wall-clock"


@dataclass(frozen=True, slots=True)
class PythonLauncher:
    """The command prefix and environment that run a Fencepost module where a node runs. Append the module's name."""

    command: Sequence[str]
    env: Mapping[str, str] = field(default_factory=dict)


def python_here() -> PythonLauncher:
    """Return the launcher for this process's Python."""
    # -P: a `cluster` directory in the user's working directory must not shadow this package.
    home, given = Path(__file__).parents[2], os.environ.get("PYTHONPATH", "")
    # On a host this package is an archive, and modules that cannot be imported from one come before it.
    there = str(home) in given.split(os.pathsep) and not home.is_dir()
    path = given if there else os.pathsep.join(filter(None, [str(home), given]))
    return PythonLauncher([sys.executable, "-P", "-m"], {"PYTHONPATH": path})


@dataclass(frozen=True, slots=True)
class Port:
    """A port that a node uses besides its main one.

    The node binds `listen`, and reaches the same port of the other nodes at `peers`. `advertise` is the address that
    the others use for this node, if it differs from `listen`.
    """

    listen: Address
    peers: Mapping[str, Address]
    advertise: Address | None = None


@dataclass(frozen=True, slots=True)
class NodeView:
    """A node's addresses and files, as assigned by its place.

    `peers` are the addresses of this node's own links, which the place can cut. They may differ between nodes.
    `advertise` is the address that others use, if it differs from `listen`.
    `clock` and `disk` are control files, set if the run needs them and the system has the feature.
    `ports` are the additional ports, by name (`HasPorts`).
    `hostile`: peer messages will be corrupted; only with Feature.SEALED.
    `secluded`: no other machine can reach the node, whatever its address.
    `join`: the node has lost its data and waits to be added to the cluster; only with Feature.MEMBERS.
    """

    id: str
    listen: Address
    peers: Mapping[str, Address]
    data: Path
    clock: Path | None = None
    disk: Path | None = None
    advertise: Address | None = None
    python: PythonLauncher = field(default_factory=python_here)
    join: bool = False
    ports: Mapping[str, Port] = field(default_factory=dict)
    hostile: bool = False
    secluded: bool = False

    @property
    def applied(self) -> Path:
        """The file in which a system may log applied commands, in the format of `cluster.node.applied_log`. Places
        collect it with the node's directory."""
        return self.data.parent / "applied.jsonl"


@dataclass(frozen=True, slots=True)
class Launch:
    """The command that runs a node in the foreground."""

    argv: Sequence[str]
    env: Mapping[str, str] = field(default_factory=dict)


class Member(NamedTuple):
    """A node in a cluster's configuration: its advertised address, and whether it votes."""

    address: str
    votes: bool


class NodeStatus(msgspec.Struct, frozen=True):
    """The status that a node reports. `counters` only grow within one process (`incarnation`). `id` is empty if the
    server does not know its name; the caller fills it in.

    Systems should report the counters "grants", "releases" and "expiries": the number of such commands applied from the
    replicated log, on which nodes agree. Other counters are local to the process. `lease_ns` and `wall_ns` are optional
    clock readings at the time of the reply, and `members` is the node's view of the membership.
    """

    id: str = ""
    incarnation: int = 0
    #: It must grow with each election. Leave it out if the server does not report one.
    term: int = 0
    leads: bool = False
    leader: str | None = None
    counters: Mapping[str, int] = msgspec.field(default_factory=dict)
    lease_ns: int | None = None
    wall_ns: int | None = None
    members: Mapping[str, Member] | None = None
    #: The node's current role, such as primary or replica; None if the system has no roles.
    role: str | None = None
    #: Whether the system reports no terms, so that `term` only counts the leaders that a probe has seen.
    term_is_counted: bool = False


class ReplicaState(NamedTuple):
    """A digest of what a node has applied, read atomically with its `position`, such as a log index.

    All nodes of one `group` must have the same digest at the same position.
    """

    position: int
    digest: str
    group: str = ""

    @classmethod
    def of(cls, position: int, state: bytes, group: str = "") -> ReplicaState:
        return cls(position, hashlib.blake2b(state, digest_size=8).hexdigest(), group)


class Outcome(msgspec.Struct, frozen=True):
    """How a client's call ended.

    `ok`: it happened. `fail`: it definitely did not happen, `error` gives the reason ("held" and "not-held" are
    observations of the lock; others are not). `info`: the outcome is unknown; it may take effect at any later time.
    """

    type: Literal["ok", "fail", "info"]
    value: dict[str, Any] | None = None
    error: str | None = None


class LockClient(Protocol):
    """A client with one connection to one node. Service and network failures are returned as an `Outcome`, never
    raised. After an `info` the client must be closed and replaced."""

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        """Acquire the lock. An `ok` outcome carries {"token": int}. With `wait_ms` 0, a held lock fails with "held"."""

    async def release(self, key: str, token: int) -> Outcome:
        """Release the grant `token`. The outcome is `fail` with "not-held" if that token does not hold the key."""

    async def inspect(self, key: str) -> Outcome:
        """Read the key's holder linearizably. An `ok` outcome carries {"token": int | None}."""

    async def close(self) -> None: ...


#: The error of a call that the client does not support.
UNABLE = "unable"
#: The error of a client whose process exited at an unknown time.
ENDED = "the process ended"


@runtime_checkable
class SupportsRenewal(Protocol):
    """A client that can renew a lock that it holds."""

    async def renew(self, key: str, token: int, lease_ms: int | None) -> Outcome:
        """Extend the lease to `lease_ms` from now, or the original length; `fail` "not-held" when the lock is lost."""


@runtime_checkable
class SupportsSharedLocks(Protocol):
    """A client of read-write locks. Its `acquire` is for writers."""

    async def acquire_shared(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        """Acquire a read lock; otherwise like `LockClient.acquire`."""


@runtime_checkable
class SupportsLossCheck(Protocol):
    """A client that can say whether it still holds a lock."""

    async def lost(self, key: str, token: int) -> Outcome:
        """Ask the client whether it has lost the lock: `ok` if so, or `fail` with "held" if it believes it holds it."""


@runtime_checkable
class TagsRequests(Protocol):
    """A client whose nodes record which request caused each log entry. `tag` labels the next call."""

    tag: str


@runtime_checkable
class KnowsConnection(Protocol):
    """A client that can report whether its connection is lost, so that the harness can replace it."""

    @property
    def connected(self) -> bool: ...


class NodeUnreachable(Exception):
    """The node did not answer within the timeout, for whatever reason."""


@runtime_checkable
class HasPorts(Protocol):
    """A system that listens on several ports (Feature.PORTS). `ports` names those other than the main one."""

    ports: Sequence[str]

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        """Like `System.probe`, for one of `ports`."""


@runtime_checkable
class MovesLeadership(Protocol):
    """A system that can transfer leadership on request (Feature.TRANSFER)."""

    async def move_leadership(self, leader: Address, to: str, timeout: float) -> Outcome:
        """Ask the leader to transfer leadership to the node `to`. Only a later status shows whether it did. A follower
        refuses. Never raises."""


@runtime_checkable
class ChangesMembers(Protocol):
    """A system that can add and remove members (Feature.MEMBERS).

    Requests go directly to the leader and are not forwarded, so one that times out takes effect soon or never. The
    methods never raise. They return `ok` if the change is final or was already made, `fail` if it was not started, and
    `info` if it may have been.
    """

    async def add_member(self, leader: Address, node: str, where: str, timeout: float) -> Outcome:
        """Add the node whose peer address is `where`. It becomes a voter once it has caught up."""

    async def remove_member(self, leader: Address, node: str, timeout: float) -> Outcome:
        """Remove a node, which may be the leader."""


@runtime_checkable
class SupportsReplicaStates(Protocol):
    async def replica_state(self, address: Address, timeout: float) -> ReplicaState:
        """Return one node's own state, without forwarding to the leader. Raises NodeUnreachable."""


@runtime_checkable
class SupportsPastReplicaStates(Protocol):
    async def replica_state_at(self, address: Address, position: int, timeout: float) -> ReplicaState:
        """Return the state that a node had at an earlier position. Raises NodeUnreachable, also if that is gone."""


@runtime_checkable
class TakesSnapshots(Protocol):
    """A system whose snapshot interval can be set before its nodes are launched."""

    #: The number of log entries between snapshots; None for the system's default.
    snapshot_every: int | None


class System(Protocol):
    """A lock service under test."""

    name: str
    #: Tokens increase over all keys, not only within each.
    tokens_span_keys: bool

    def launch(self, node: NodeView) -> Launch:
        """Return the command that starts `node`, both initially and after a crash."""

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        """Return one node's own status, without forwarding to the leader. `timeout` is in seconds.

        Raises NodeUnreachable.
        """

    async def ready(self, address: Address, timeout: float) -> bool:
        """Return whether the node serves clients: a linearizable read succeeds. Never raises."""

    async def probe(self, address: Address, timeout: float) -> bool:
        """Return whether a message on a new connection is answered within `timeout` seconds. This tests the link, not
        readiness. Never raises."""

    async def connect(self, address: Address, timeout: float) -> LockClient:
        """Return a client pinned to this node; its calls end within `timeout` seconds (plus a call's own wait).
        Raises NodeUnreachable."""

    def version(self) -> str:
        """Return the version to record in versions.json."""


class NodeCounts(NamedTuple):
    """The default, minimum and maximum number of nodes. A maximum of None means no limit."""

    default: int = 5
    least: int = 1
    most: int | None = None


def node_counts(system: System) -> NodeCounts:
    """Return the system's node counts; by default any number is allowed."""
    counts: NodeCounts = getattr(system, "node_counts", NodeCounts())
    return counts


def client_nodes(system: System, nodes: Sequence[str]) -> Sequence[str]:
    """Return the nodes that clients connect to: all, unless the system defines `client_nodes`."""
    chooses: Callable[[Sequence[str]], Sequence[str]] | None = getattr(system, "client_nodes", None)
    return nodes if chooses is None else chooses(nodes)


def packages(system: System) -> Sequence[str]:
    """Return the Debian packages from which the system's image is built, if it declares any."""
    return tuple(getattr(system, "packages", ()))


def image(system: System) -> str | None:
    """Return the image of the system's containers, if it declares one."""
    found: str | None = getattr(system, "image", None)
    return found


def steps_down(system: System) -> bool:
    """Return whether a node started as root switches to another user."""
    return bool(getattr(system, "steps_down", False))


def redirects_clients(system: System) -> bool:
    """Return whether clients learn the nodes' own addresses from the system, and connect to those."""
    return bool(getattr(system, "redirects_clients", False))


def roles(system: System) -> Sequence[str]:
    """Return the roles that faults can target."""
    return tuple(getattr(system, "roles", ()))


def other_ports(system: System) -> Sequence[str]:
    """Return the names of the system's ports other than the main one."""
    return tuple(system.ports) if Feature.PORTS in features(system) and isinstance(system, HasPorts) else ()


def data_files(system: System) -> Sequence[str] | None:
    """Return the names of all files in a node's data directory, or None if they are not known in advance."""
    found: Sequence[str] | None = getattr(system, "data_files", None)
    return found


def promises_of(system: System) -> Mapping[str, Any] | None:
    """Return the system's promises as fields of `checker.Promises`, if it declares any."""
    found: Mapping[str, Any] | None = getattr(system, "promises", None)
    return found


def limits_of(system: System) -> Mapping[str, Any]:
    """Return the documented limits of the server: the promises, such as `survives`, of locks built on it."""
    found: Mapping[str, Any] = getattr(system, "limits", {})
    return found


def features(system: System) -> frozenset[Feature]:
    """Return the system's optional features."""
    return frozenset(getattr(system, "features", ()))


# Released names, which users' modules may import.
Python = PythonLauncher
TellsLoss = SupportsLossCheck
Shares = SupportsSharedLocks
Renews = SupportsRenewal
