"""What the testbed asks of a lock service: how to start it, when it is ready, who leads, and a client of it.

One module per system implements `System`; nothing else in the testbed knows a system by name.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol, runtime_checkable

import msgspec


@dataclass(frozen=True, slots=True)
class Address:
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Feature(StrEnum):
    """What a system offers to whoever breaks it. Named in `features`; a system that has no such attribute has none."""

    #: A node reads the clock of its leases from the file `NodeView.clock` (see `cluster.node.clock`).
    LEASE_CLOCK = "lease-clock"
    #: A node's disk does what the file `NodeView.disk` says (see `cluster.faulty`).
    DISK = "disk"
    #: What nodes send to each other are frames: four bytes, the big end first, that say how long the rest is.
    FRAMES = "frames"
    #: Leadership is moved on request (`MovesLeadership`).
    TRANSFER = "transfer"
    #: Nodes are removed and added while it runs (`ChangesMembers`).
    MEMBERS = "members"
    #: Nodes notice when what one sends to another was changed on its way, and refuse it.
    SEALED = "sealed"
    #: All that a node must not lose is in the folder `NodeView.data`, which may be on a disk that fails.
    DATA = "data"
    #: A node listens at more than one port (`HasPorts`).
    PORTS = "ports"
    #: No lease of it runs on the wall clock, so that moving that one excuses nothing.
    NO_WALL_CLOCK = "no-wall-clock"


@dataclass(frozen=True, slots=True)
class PythonLauncher:
    """How modules of this project are run where a node runs: what the command begins with (a module's name follows),
    and what belongs into its environment."""

    command: Sequence[str]
    env: Mapping[str, str] = field(default_factory=dict)


def python_here() -> PythonLauncher:
    """As this process runs them."""
    # -P: a folder called `cluster` where the user happens to stand must not be taken for ours.
    home, given = Path(__file__).parents[2], os.environ.get("PYTHONPATH", "")
    # On a host ours is an archive, and what can't be imported from it comes before it.
    there = str(home) in given.split(os.pathsep) and not home.is_dir()
    path = given if there else os.pathsep.join(filter(None, [str(home), given]))
    return PythonLauncher([sys.executable, "-P", "-m"], {"PYTHONPATH": path})


#: The port of `NodeView.listen`, among those of a system that has several.
MAIN_PORT = "main"


@dataclass(frozen=True, slots=True)
class Port:
    """Another port of a node: where it listens, under which addresses it reaches that port of its peers, and where
    others find it, if not where it listens."""

    listen: Address
    peers: Mapping[str, Address]
    advertise: Address | None = None


@dataclass(frozen=True, slots=True)
class NodeView:
    """One node as a place laid it out: where it listens, and under which addresses it reaches its peers.

    The peers' addresses are those of this node's own links, which the place can cut; they differ from node to node.
    `advertise` is where others find this node, if not where it listens.
    `clock` and `disk` are control files, where the run is going to use them and the system has the feature.
    `ports` are those beside the one of `listen`, by the names that the system gives them (`HasPorts`).
    `hostile`: what nodes send to each other is going to be changed on its way; only with Feature.SEALED.
    `secluded`: no other machine can reach the node, whatever its address.
    `join`: the node has lost its data, and waits to be added to the cluster of its peers; only with Feature.MEMBERS.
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
        """Where a system writes down what it applies, if it can, in the form of `cluster.node.applied_log`: in the
        folder of the node that places collect, beside its data."""
        return self.data.parent / "applied.jsonl"


@dataclass(frozen=True, slots=True)
class Launch:
    """The command that runs a node in the foreground."""

    argv: Sequence[str]
    env: Mapping[str, str] = field(default_factory=dict)


class Member(NamedTuple):
    """One node of a cluster's configuration: where the others find it, and whether it votes."""

    address: str
    votes: bool


class NodeStatus(msgspec.Struct, frozen=True):
    """What a node says of itself. `counters` only grow while the node's process (`incarnation`) lives. `id` may be
    empty where a server doesn't know how it is called: whoever asked knows.

    Counters that every system should have where it can: "grants", "releases" and "expiries", each the number of such
    commands in the replicated log that the node has applied (so nodes agree on them); others count what this process
    did by itself. `lease_ns` and `wall_ns` are what the node's clocks said when it answered, and `members` who belongs
    to the cluster, by name, as far as the node knows; where it tells.
    """

    id: str
    incarnation: int
    term: int
    leads: bool
    leader: str | None
    counters: Mapping[str, int] = msgspec.field(default_factory=dict)
    lease_ns: int | None = None
    wall_ns: int | None = None
    members: Mapping[str, Member] | None = None
    #: What the node is at the moment, as its system calls it: primary, replica, leader, ...; None: all are alike.
    role: str | None = None


class Outcome(msgspec.Struct, frozen=True):
    """How a client's call ended.

    `ok`: it happened. `fail`: it definitely did not happen, `error` says why ("held" and "not-held" are observations
    of the lock, anything else says nothing about it). `info`: nobody knows; it may take effect at any later time.
    """

    type: Literal["ok", "fail", "info"]
    value: dict[str, Any] | None = None
    error: str | None = None


class LockClient(Protocol):
    """A client with one connection to one node. A call never raises for what the service or the network did: that
    is an `Outcome`. After an `info` the client must be closed and replaced."""

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        """Acquire; `ok` carries {"token": int}. `wait_ms` 0 answers "held" at once."""

    async def release(self, key: str, token: int) -> Outcome:
        """Release the grant `token`; `fail` "not-held" when the key is not held under it."""

    async def inspect(self, key: str) -> Outcome:
        """Linearizable read of the holder; `ok` carries {"token": int | None}."""

    async def close(self) -> None: ...


#: The error of a call that a client doesn't have.
UNABLE = "unable"
#: Of a client whose process ended by itself, nobody knows when.
ENDED = "the process ended"


@runtime_checkable
class SupportsRenewal(Protocol):
    """A client that can renew a lock that it holds."""

    async def renew(self, key: str, token: int, lease_ms: int | None) -> Outcome:
        """For so long from now on, or as long as at first; `fail` "not-held" when the lock is lost."""


@runtime_checkable
class SupportsSharedLocks(Protocol):
    """A client of locks that have readers and writers; its `acquire` is for writers."""

    async def acquire_shared(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        """Acquire to read, beside others who do; as `LockClient.acquire`."""


@runtime_checkable
class SupportsLossCheck(Protocol):
    """A client that can say whether it still holds a lock."""

    async def lost(self, key: str, token: int) -> Outcome:
        """`ok`: it is lost. `fail` "held": it isn't, as far as the client knows."""


@runtime_checkable
class TagsRequests(Protocol):
    """A client whose nodes write down for which request an entry came into their log. `tag` is what the next call is
    called there."""

    tag: str


@runtime_checkable
class KnowsConnection(Protocol):
    """A client that can tell whether its connection is gone, whatever words its calls fail with. It is replaced
    then."""

    @property
    def connected(self) -> bool: ...


class NodeUnreachable(Exception):
    """The node gave no answer (within the time-out). Says nothing about why."""


@runtime_checkable
class HasPorts(Protocol):
    """A system with Feature.PORTS. `ports` names those beside the one of `NodeView.listen`, which is called main."""

    ports: Sequence[str]

    async def probe_port(self, port: str, address: Address, timeout: float) -> bool:
        """As `System.probe`, at one of these."""


@runtime_checkable
class MovesLeadership(Protocol):
    """A system with Feature.TRANSFER."""

    async def move_leadership(self, leader: Address, to: str, timeout: float) -> Outcome:
        """Ask the leader to hand leadership to the node `to`; whether it does so is seen by who leads then. A node that
        doesn't lead refuses. Never raises."""


@runtime_checkable
class ChangesMembers(Protocol):
    """A system with Feature.MEMBERS. Changes are asked of the leader itself, which passes none on: so what was not
    answered in time comes true soon or never. `ok`: the change is final. `fail`: it was not begun. `info`: it may have
    been. Who asks for what is so already gets `ok`. Never raises."""

    async def add_member(self, leader: Address, node: str, where: str, timeout: float) -> Outcome:
        """Have a node, which others find at `where`, get the data and then vote."""

    async def remove_member(self, leader: Address, node: str, timeout: float) -> Outcome:
        """Have a node, which may be the leader, belong to the cluster no more."""


@runtime_checkable
class TakesSnapshots(Protocol):
    """A system whose nodes cut their logs as often as they are told to, before any of them is launched."""

    #: So many entries of a log between two snapshots; None: as many as the system likes.
    snapshot_every: int | None


class System(Protocol):
    """A lock service under test."""

    name: str
    #: Tokens increase over all keys, not only within each.
    tokens_span_keys: bool

    def launch(self, node: NodeView) -> Launch:
        """The command that starts `node`, again after a crash as well as the first time."""

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        """Ask one node directly (no forwarding). `timeout` in seconds. Raises NodeUnreachable."""

    async def ready(self, address: Address, timeout: float) -> bool:
        """Whether a client of this node is served: a linearizable read succeeds. Never raises."""

    async def probe(self, address: Address, timeout: float) -> bool:
        """Whether something sent to a node's port is answered within `timeout` seconds, over a connection of its own;
        says whether a link lets bytes through, not whether the node serves. Never raises."""

    async def connect(self, address: Address, timeout: float) -> LockClient:
        """A client pinned to this node; its calls end within `timeout` seconds (plus a call's own wait).
        Raises NodeUnreachable."""

    def version(self) -> str:
        """For the run's versions.json."""


class NodeCounts(NamedTuple):
    """How many nodes a cluster has when the scenario doesn't say, and how many it may have (None: any number)."""

    default: int = 5
    least: int = 1
    most: int | None = None


def node_counts(system: System) -> NodeCounts:
    """Of a system that has the attribute; else any number will do."""
    counts: NodeCounts = getattr(system, "node_counts", NodeCounts())
    return counts


def client_nodes(system: System, nodes: Sequence[str]) -> Sequence[str]:
    """Those that clients connect to: all, unless the system has a method of that name."""
    chooses: Callable[[Sequence[str]], Sequence[str]] | None = getattr(system, "client_nodes", None)
    return nodes if chooses is None else chooses(nodes)


def packages(system: System) -> Sequence[str]:
    """The Debian packages that a node needs, for a system that has the attribute: containers are made from them."""
    return tuple(getattr(system, "packages", ()))


def image(system: System) -> str | None:
    """What a node's container runs from, for a system that has the attribute."""
    found: str | None = getattr(system, "image", None)
    return found


def steps_down(system: System) -> bool:
    """Whether a node that is started by root becomes another user, for a system that has the attribute."""
    return bool(getattr(system, "steps_down", False))


def roles(system: System) -> Sequence[str]:
    """What a node may be, for a system that has the attribute; faults can then name it as their target."""
    return tuple(getattr(system, "roles", ()))


def other_ports(system: System) -> Sequence[str]:
    """The names of a system's ports beside the main one."""
    return tuple(system.ports) if Feature.PORTS in features(system) and isinstance(system, HasPorts) else ()


def data_files(system: System) -> Sequence[str] | None:
    """The names of all files that a node keeps in its data folder, for a system that has the attribute; None: they
    aren't known before a node has made them."""
    found: Sequence[str] | None = getattr(system, "data_files", None)
    return found


def promises_of(system: System) -> Mapping[str, Any] | None:
    """What its locks promise, as `checker.Promises` has it, for a system that has the attribute `promises`."""
    found: Mapping[str, Any] | None = getattr(system, "promises", None)
    return found


def features(system: System) -> frozenset[Feature]:
    """What the system offers beyond what every system does."""
    return frozenset(getattr(system, "features", ()))


# Released names, which users' modules may import.
Python = PythonLauncher
TellsLoss = SupportsLossCheck
Shares = SupportsSharedLocks
Renews = SupportsRenewal
