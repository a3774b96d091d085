"""The interface of a place, which runs nodes, injects and heals faults, and cleans up."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from types import MappingProxyType
from typing import Any, NamedTuple, Protocol, runtime_checkable

from cluster.address import LOOPBACK as LOOPBACK
from cluster.errors import PlaceError as PlaceError
from cluster.faulty.control import FORGETFUL as FORGETFUL
from cluster.faulty.control import DiskMode as DiskMode
from cluster.faulty.power import Activity, Keeps, Loss, Trap
from cluster.places.fault_values import ClockOffset as ClockOffset
from cluster.places.fault_values import Link as Link
from cluster.places.fault_values import LinkCounts as LinkCounts
from cluster.places.fault_values import PortCut as PortCut
from cluster.places.fault_values import Shaping as Shaping
from cluster.systems.base import Address, Feature, NodeStatus, ReplicaState, System, features


class ProcessState(StrEnum):
    RUNNING = "running"
    PAUSED = "paused"
    DEAD = "dead"


class Capability(StrEnum):
    """A kind of fault that a place supports. A scenario that needs a missing one is rejected before it starts.

    CUT_LINKS, KILL and PAUSE need only the methods of `Place`. For the others, the comment names the additional
    protocol that the place must implement. Some capabilities also need a system feature (see `usable`).
    """

    CUT_LINKS = "cut-links"
    KILL = "kill"
    PAUSE = "pause"
    SHAPE_LINKS = "shape-links"  # ShapesLinks
    CUT_CLIENTS = "cut-clients"  # CutsClients
    SHAPE_FRAMES = "shape-frames"  # ShapesLinks
    CORRUPT_LINKS = "corrupt-links"  # ShapesLinks
    LOSE_PACKETS = "lose-packets"  # ShapesLinks
    TURN_LEASE_CLOCKS = "turn-lease-clocks"  # SupportsClockSkew
    TURN_WALL_CLOCKS = "turn-wall-clocks"  # SupportsClockSkew
    BREAK_DISKS = "break-disks"  # SupportsDiskFaults
    MOUNT_DISKS = "mount-disks"  # SupportsDiskFaults, through FUSE for systems without Feature.DISK
    MOUNT_VOLUMES = "mount-volumes"  # the same for containers, whose volumes say where their data is
    CUT_POWER = "cut-power"  # SupportsPowerCuts
    CUT_PORTS = "cut-ports"  # CutsPorts
    STARVE_CPU = "starve-cpu"  # SupportsResourceLimits
    STARVE_MEMORY = "starve-memory"  # SupportsResourceLimits
    CHANGE_FILES = "change-files"  # SupportsDataAccess
    MOVE_LEADERSHIP = "move-leadership"  # implemented by the system
    CHANGE_MEMBERS = "change-members"  # SupportsDataAccess; the system implements the rest
    RUN_COMMANDS = "run-commands"  # SupportsCommands, which also implements the two above
    REPLACE_IMAGES = "replace-images"  # SupportsUpgrades
    HAVE_CLIENT_PROCESSES = "have-client-processes"  # provided by library clients, not by a place
    LOSE_REPLIES = "lose-replies"  # provided by client-facing proxies in real time, not by a place
    HOST_CLIENTS = "host-clients"  # HostsClients, for client processes


#: The capabilities for link shaping, which may need proxies between nodes.
SHAPING = frozenset(
    {Capability.SHAPE_LINKS, Capability.SHAPE_FRAMES, Capability.CORRUPT_LINKS, Capability.LOSE_PACKETS}
)
#: The capabilities for faults of disk calls, which may need a FUSE mount.
DISK_FAULTS = frozenset({Capability.BREAK_DISKS, Capability.CUT_POWER})


class Clock(StrEnum):
    """Identifies one of a node's clocks: its monotonic lease clock or its wall clock."""

    LEASE = "lease"
    WALL = "wall"


#: The system feature that each capability requires.
NEEDED_FEATURES: Mapping[Capability, Feature] = MappingProxyType(
    {
        Capability.SHAPE_FRAMES: Feature.FRAMES,
        Capability.CORRUPT_LINKS: Feature.SEALED,
        Capability.TURN_LEASE_CLOCKS: Feature.LEASE_CLOCK,
        Capability.BREAK_DISKS: Feature.DISK,
        Capability.MOUNT_DISKS: Feature.DATA,
        Capability.CUT_POWER: Feature.DISK,
        Capability.CUT_PORTS: Feature.PORTS,
        Capability.MOVE_LEADERSHIP: Feature.TRANSFER,
        Capability.CHANGE_MEMBERS: Feature.MEMBERS,
    }
)


def usable(capabilities: Collection[Capability], system: System) -> frozenset[Capability]:
    """Return the capabilities that work with this system."""
    return frozenset(capabilities) - lacking(capabilities, system).keys()


def lacking(capabilities: Collection[Capability], system: System) -> Mapping[Capability, Feature]:
    """Map each of a place's `capabilities` that `system` cannot use to the system feature that it would need."""
    offered = features(system)
    if Capability.MOUNT_VOLUMES in capabilities or (Capability.MOUNT_DISKS in capabilities and Feature.DATA in offered):
        offered |= {Feature.DISK}
    if Capability.RUN_COMMANDS in capabilities:
        offered |= {Feature.TRANSFER, Feature.MEMBERS}
    return {able: need for able, need in NEEDED_FEATURES.items() if able in capabilities and need not in offered}


def mounts_disks(capabilities: Collection[Capability], system: System) -> bool:
    """Return whether disk faults need a FUSE mount, because the system cannot inject them itself."""
    able = usable(capabilities, system)
    return Capability.CUT_POWER in able or (Capability.BREAK_DISKS in able and Feature.DISK not in features(system))


class Place(Protocol):
    """The environment that runs one run's nodes. All methods that change state are idempotent."""

    name: str
    capabilities: frozenset[Capability]
    system: System
    nodes: Sequence[str]

    async def start(self) -> None:
        """Set up and start every node, without waiting for readiness. Raises PlaceError."""

    def address(self, node: str) -> Address:
        """Return the node's client address, which is stable across restarts."""

    async def start_node(self, node: str) -> None:
        """Start a dead node with its existing data."""

    async def kill_node(self, node: str) -> None:
        """Send SIGKILL and wait for the process to exit."""

    async def stop_node(self, node: str) -> None:
        """Send SIGTERM, then SIGKILL if the process does not exit in time."""

    async def pause_node(self, node: str) -> None: ...

    async def resume_node(self, node: str) -> None: ...

    async def state(self, node: str) -> ProcessState:
        """Return the process state according to the operating system, as evidence for kills and pauses."""

    async def account(self, node: str) -> str:
        """Describe the node's state, exit status and last log lines, for error messages."""

    async def set_cuts(self, links: Iterable[Link]) -> None:
        """Replace the set of cut links. Data on a cut link is delayed until it heals, as with TCP behind a rule that
        drops packets."""

    async def probe_link(self, link: Link, timeout: float) -> bool:
        """Return whether a probe crosses the link within `timeout` seconds, as evidence for cuts."""

    async def close(self) -> None:
        """Stop every node, collect the logs into the run directory, and remove everything that the place created."""


@runtime_checkable
class ShapesLinks(Protocol):
    async def shape_links(self, shapings: Mapping[Link, Shaping]) -> None:
        """Replace all shapings. Links that are not listed become unshaped. Raises PlaceError."""

    async def reset_links(self, links: Collection[Link]) -> int:
        """Reset every connection on these links and return the count."""

    async def link_counts(self, link: Link) -> LinkCounts: ...


@runtime_checkable
class SupportsNodeInspection(Protocol):
    def seen(self, node: str) -> NodeStatus | None:
        """Return the node's status without a request, or None if it would not reply. This is for monitoring; to test
        whether a node responds, send it a request."""


@runtime_checkable
class CutsClients(Protocol):
    def client_address(self, node: str) -> Address:
        """Return the address through which clients reach the node, to which client partitions apply.

        `Place.address` bypasses those partitions.
        """

    async def cut_clients(self, nodes: Collection[str]) -> None:
        """Replace the set of nodes that clients cannot reach. Data is held in both directions."""


class Process(Protocol):
    """The required subset of `asyncio.subprocess.Process`."""

    @property
    def pid(self) -> int: ...
    @property
    def returncode(self) -> int | None: ...
    async def wait(self) -> int: ...


@runtime_checkable
class SupportsClientAdoption(Protocol):
    """A place whose clients may be ordinary processes of this machine, which the caller can fork instead."""

    def client_adopter(self) -> Callable[[str, int], None] | None:
        """Return a function that registers a client's name and PID; None if clients need `start_client`."""


@runtime_checkable
class HostsClients(Protocol):
    """A place that gives each client process its own host, or its own proxies. After `add_client`, a `Link` may name
    the client, so `set_cuts`, `shape_links` and `reset_links` apply to it as to a node."""

    async def add_client(self, client: str) -> Mapping[str, Address]:
        """Create the client's host unless it has one. Return its address for each node. Raises PlaceError."""

    async def start_client(self, client: str, *argv: str, **options: Any) -> Process:
        """Start or restart a process on the client's host. `NodeProcess` uses this like
        `asyncio.create_subprocess_exec`. The caller stops the process; otherwise it ends with the place. Raises
        OSError."""


@runtime_checkable
class CutsPorts(Protocol):
    """A place that can cut individual ports of a system. `Place.set_cuts` affects all ports."""

    async def cut_ports(self, cuts: Iterable[PortCut]) -> None:
        """Replace the per-port cuts, leaving whole-link cuts in place. Raises PlaceError."""

    async def probe_port(self, cut: PortCut, timeout: float) -> bool:
        """Probe one port of the link's target; see `Place.probe_link`."""


@runtime_checkable
class SupportsPromptCuts(Protocol):
    """A place, or its links, in which TCP's backoff would prolong a cut, and which can prevent that."""

    def set_prompt(self, links: Iterable[Link]) -> None:
        """Name the links whose connections resume as soon as they are healed, from the next `Place.set_cuts` on."""


@runtime_checkable
class SupportsTrafficEvidence(Protocol):
    """A place on a network of the user's, where the service may have routes that no probe takes."""

    async def detour(self, links: Collection[Link], lasted_s: float) -> str | None:
        """Return how the service may have got round a cut in the last `lasted_s`, or None. Raises PlaceError."""


@runtime_checkable
class DetectsProxyBypass(Protocol):
    """A place whose nodes might bypass the proxies that cut links."""

    async def ways_around(self, links: Iterable[Link]) -> Collection[Link]:
        """Return the links whose nodes are connected directly, bypassing the proxies, so that a cut has no effect."""


@dataclass(frozen=True, slots=True)
class ClockSetting:
    """A clock change: shift by `step_ns`, then run at `rate`."""

    step_ns: int = 0
    rate: float = 1.0


@runtime_checkable
class SupportsClockReadback(Protocol):
    async def wall_clock_offset(self, node: str) -> ClockOffset | None:
        """Return the offset without asking the node; None if only the node can report it. Raises PlaceError."""


@runtime_checkable
class SupportsHealthChecks(Protocol):
    async def unhealthy(self, node: str) -> str | None:
        """Return why the node's own health check has not passed yet; None once it has, or if there is none."""


@dataclass(frozen=True, slots=True)
class Directory:
    """The names and addresses that a client may learn from the cluster itself, or have in its configuration."""

    #: Where each node serves clients.
    nodes: Mapping[str, Address]
    #: Other ports and services, by a label such as "balancer:80".
    others: Mapping[str, Address] = field(default_factory=dict)
    #: Host names, each with an IPv4 address.
    names: tuple[tuple[str, str], ...] = ()


@runtime_checkable
class SupportsDiscovery(Protocol):
    async def directory(self) -> Directory | None:
        """Return the running cluster's directory; None if clients use only the addresses that they are given."""


@runtime_checkable
class SupportsOtherServices(Protocol):
    async def other_services(self) -> Mapping[str, str]:
        """Return the address of each running service that is not a node, by name. Raises PlaceError."""


@runtime_checkable
class SupportsLeaderProbe(Protocol):
    async def probe_leader(self, node: str, timeout: float) -> NodeStatus | None:
        """Return the node's answer to the user's `leader` probe; None if there is no probe. Raises NodeUnreachable."""

    def leader_probe_problem(self) -> str | None:
        """Describe why the probe seems to be wrong, or return None."""


@runtime_checkable
class SupportsSetupJobs(Protocol):
    async def await_jobs(self, budget_s: float) -> list[str]:
        """Wait for the one-shot jobs, and return those that still run. Raises PlaceError if one has failed."""


@runtime_checkable
class SupportsKeyPrefix(Protocol):
    """A place whose server may have the locks of earlier runs. Clients then start each key with `key_prefix`."""

    key_prefix: str


@runtime_checkable
class SupportsNotices(Protocol):
    def notices(self) -> Sequence[str]:
        """Return the problems of the set-up that did not keep the nodes from starting, but may explain a result."""


@runtime_checkable
class SupportsReplicaProbe(Protocol):
    def replica_probe(self) -> Callable[[str, float], Awaitable[ReplicaState]] | None:
        """Return the user's `replica` probe, if any. It takes a node and a timeout, and raises NodeUnreachable."""


@runtime_checkable
class SupportsClockSkew(Protocol):
    async def skew_clock(self, node: str, clock: Clock, setting: ClockSetting) -> None:
        """Apply a step and a rate to one of the node's clocks. Raises PlaceError, also if the node is not running."""

    async def reset_clock(self, node: str, clock: Clock) -> None:
        """Undo all steps and rates. A lease clock is monotonic, so it keeps any time gained. Idempotent, and a no-op if
        the node is not running. Raises PlaceError."""


class DiskReport(NamedTuple):
    """A disk's latest report: the calls affected by the current fault (`hits`), the unsynced bytes, and whether a call
    is blocked."""

    hits: int = 0
    unsynced_bytes: int = 0
    waiting: bool = False


@runtime_checkable
class SupportsDiskFaults(Protocol):
    async def break_disk(self, node: str, mode: DiskMode | None, slow_ms: int = 0) -> None:
        """Set the disk fault, or heal it with None. `slow_ms` is the fsync time of a volatile disk. Raises
        PlaceError."""

    async def disk_report(self, node: str) -> DiskReport: ...


class MountedDisk(Protocol):
    """A node's disk that can lose power. Its methods raise PlaceError."""

    #: What the node's latest kill has lost.
    lost: Loss

    async def begin_run(self) -> None:
        """Report that the nodes are ready for a run, which ends their set-up."""

    async def watch(self, trap: Trap | None) -> None:
        """Replace the trap. If the previous one has cut the power, restore it."""

    async def activity(self) -> Activity: ...

    async def written_elsewhere(self) -> list[str]:
        """Return the directories outside this disk in which the node has changed files since its set-up."""

    async def cut(self, keeps: Keeps) -> None:
        """Store nothing more. `Place.kill_node` then discards the unsynced data, and restores the power."""


@runtime_checkable
class SupportsPowerCuts(Protocol):
    def disks(self) -> Mapping[str, MountedDisk]:
        """Return the disk of each node; none if the run was not equipped for it."""


@runtime_checkable
class SupportsDataAccess(Protocol):
    """A place that can read and replace its nodes' data."""

    async def read_data(self, node: str) -> Mapping[str, bytes]:
        """Return the node's data files by relative path. If it is running, each file is read at an arbitrary moment.
        Raises PlaceError."""

    async def replace_data(self, node: str, files: Mapping[str, bytes]) -> None:
        """Replace the contents of a dead node's data directory. Raises PlaceError."""

    async def wipe_node(self, node: str) -> None:
        """Empty a dead node's data directory. From then on it starts as a joining node (`NodeView.join`). Raises
        PlaceError."""


@dataclass(frozen=True, slots=True)
class Limits:
    """A node's resource limits: `cpu` as a fraction of one core, `memory` in bytes. None means no limit."""

    cpu: float | None = None
    memory: int | None = None


class Usage(NamedTuple):
    """A node's CPU time since its process started, and its current limits as read back from what enforces them."""

    cpu_ns: int
    limits: Limits


@runtime_checkable
class SupportsResourceLimits(Protocol):
    """A place that can limit CPU and memory. The CPU limit survives a restart; the memory limit may not."""

    async def starve_node(self, node: str, limits: Limits) -> None:
        """Replace the node's limits. `Limits()` restores the place's defaults. Raises PlaceError."""

    async def usage(self, node: str) -> Usage:
        """Return the node's CPU usage and limits. Raises PlaceError, also if the node is not running."""


class Exit(NamedTuple):
    """How a node has ended: whether with the code 0, and whether its restart policy would start it again."""

    clean: bool
    restarts: bool


@runtime_checkable
class SupportsRestartPolicies(Protocol):
    async def exit_of(self, node: str) -> Exit:
        """Describe the end of a dead node. Raises PlaceError."""


@runtime_checkable
class SupportsCommands(Protocol):
    async def run_command(self, name: str, inside: str, about: str) -> tuple[int, str]:
        """Run a declared command in the node `inside`, and return its exit code and the end of its output.

        `about` is the node that its placeholders stand for. Raises PlaceError.
        """


@runtime_checkable
class SupportsUpgrades(Protocol):
    def upgrade_of(self, node: str) -> tuple[str, str] | None:
        """Describe the release that a node has, and the one that it is due to get; None if it is due to get none."""

    def upgrade_node(self, node: str) -> None:
        """Make a dead node use the new release from its next start on."""


@runtime_checkable
class SupportsProcessIds(Protocol):
    async def process_id(self, node: str) -> int | None:
        """Return the ID of the node's first process on this machine; None if it has none here. Raises PlaceError."""


@runtime_checkable
class ReadsLogs(Protocol):
    async def read_log(self, node: str, offset: int) -> tuple[bytes, int]:
        """Return the node's log from `offset`, and the next offset. With -1, return only the end offset."""


@runtime_checkable
class SupportsLogWatch(Protocol):
    def watch_log(self, node: str, pattern: str, select: Callable[[bytes], list[bytes]]) -> None:
        """Exempt the lines that `select` finds for a pattern from the rate limit of the node's log."""


@runtime_checkable
class EmitsNotices(Protocol):
    def tell_to(self, tell: Callable[[str], object]) -> None:
        """Report non-fatal events, such as a reconnect, to `tell` in the event loop's thread."""


@runtime_checkable
class SupportsHealthCheck(Protocol):
    async def lost(self) -> str | None:
        """Describe a failure of the place itself that no fault caused, such as a stopped engine, or return None. Raises
        PlaceError."""


@runtime_checkable
class KnowsVersion(Protocol):
    def system_version(self) -> str | None:
        """Return the system's version at this place, or None if it is the locally installed one. Raises PlaceError."""


@runtime_checkable
class Equippable(Protocol):
    def equip(self, capabilities: Collection[Capability]) -> None:
        """Declare the capabilities that the run needs, before `start`, so that unused proxies and control files can be
        omitted."""


class PlaceFactory(Protocol):
    #: Available without creating the place, so that scenarios can be validated early.
    capabilities: frozenset[Capability]

    def __call__(self, system: System, nodes: Sequence[str], folder: Path) -> Place:
        """Create a place for the run directory `folder`. Node data and logs go to `folder/nodes/<node>/`."""


# Released names, which users' modules may import.
SeesWaysAround = DetectsProxyBypass
TellsOfItself = EmitsNotices
TurnsClocks = SupportsClockSkew
BreaksDisks = SupportsDiskFaults
HoldsData = SupportsDataAccess
StarvesNodes = SupportsResourceLimits
NoticesLoss = SupportsHealthCheck
SeesNodes = SupportsNodeInspection
