"""What each kind of fault does, as far as the checker and the reports need to know. One record per kind.

No field has a default, because each decides a verdict or a table. Other modules derive their lists from the records.

A kind that is not listed, such as a plugin's, gets `UNLISTED`: it is assumed to interrupt its targets and close their
connections. That exempts overlaps of session locks, so a test requires a record for every built-in kind. The verifier
keeps its own list, to stay independent.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from enum import Enum, auto


class Effect(Enum):
    """What a fault does to the processes or messages that it reaches."""

    RESTARTS = auto()  # ends a server's process, and so closes its connections
    CLOSES = auto()  # closes connections, unless its `mode` is "silent"
    DROPS = auto()  # loses one message and closes its connection
    REJECTS = auto()  # answers one request with an error, and keeps the connection
    DELAYS = auto()  # holds up a process or its messages without losing any
    LOSES_PACKETS = auto()  # TCP backs off exponentially, so a connection can stay silent for as long again afterwards
    SHIFTS_CLOCK = auto()
    DEGRADES = auto()  # slows or disturbs a server, and keeps its connections


class Topology(Enum):
    """How a fault changes which nodes can serve. Under a fault without one, that is not known."""

    DOWN = auto()
    CUT = auto()  # its `cuts` are broken
    UNREACHABLE = auto()  # by clients only


class Reach(Enum):
    """Whom a fault affects."""

    SERVERS = auto()  # or the links between them
    CLIENT_LINKS = auto()  # it names servers, but affects only their client connections
    CLIENTS = auto()
    REQUEST = auto()  # one request of a client, for which it first waits


class Exit(Enum):
    """Whether and how a fault ends a server's process."""

    NONE = auto()
    KILLED = auto()
    GRACEFUL = auto()  # the server tells its group, which may shrink at once
    GIVES_UP = auto()  # its disk fails, so the server may exit on purpose
    POSSIBLE = auto()  # it may crash, although that is not the fault's purpose


class Unsynced(Enum):
    """What a fault does to the data that a server has written, but not synced."""

    KEPT = auto()
    AT_RISK = auto()  # it is lost if the server exits or is killed meanwhile
    LOST = auto()


class Row(Enum):
    """The rows of the tables of faults, in their order. Audit statements store these names, so they cannot change."""

    NO_FAULT = "no fault"
    KILLS = "node kills"
    PARTITIONS = "partitions"
    PAUSES = "node pauses"
    FAILOVERS = "failovers"
    FULL_CRASHES = "crashes of all nodes"
    CLOCKS = "clock jumps"
    POWER = "power cuts"
    STORE_CRASHES = "store crashes"
    STORE_POWER = "store power cuts"
    STORE_OUTAGES = "store outages"
    STORE_CLOCKS = "store clock jumps"
    STOPS = "clean restarts"
    UPGRADES = "upgrades"
    LINKS = "faulty links"
    DISKS = "faulty disks"
    CLIENT_KILLS = "client kills"
    CLIENT_PAUSES = "client pauses"
    CLIENT_CLOCKS = "client clocks"
    REQUESTS = "request faults"
    OTHER = "other faults"


@dataclass(frozen=True, slots=True)
class Group:
    """The kinds of fault that one coverage minimum counts. `title` names them in audits, `counted` in the manual."""

    title: str
    counted: str
    needs_cluster: bool


GROUPS: Mapping[str, Group] = {
    "partitions": Group(
        "network partitions between servers", "partitions that verifiably took effect", needs_cluster=True
    ),
    "kills": Group("server kills", "kills that verifiably took effect", needs_cluster=False),
    "pauses": Group("server pauses", "pauses that verifiably took effect", needs_cluster=False),
    "stops": Group(
        "graceful server restarts", "clean stops and crash loops that verifiably took effect", needs_cluster=False
    ),
    "links": Group(
        "slow or lossy links between servers",
        "delays, resets and other link faults, except partitions, that verifiably took effect",
        needs_cluster=True,
    ),
    "clocks": Group("server clock faults", "clock faults that verifiably took effect", needs_cluster=False),
    "starvations": Group(
        "resource starvation", "CPU or memory limits that verifiably took effect", needs_cluster=False
    ),
    "disks": Group("disk faults", "disk faults that verifiably took effect", needs_cluster=False),
    "files": Group("damaged data files", "changes to files on disk that verifiably took effect", needs_cluster=False),
    "transfers": Group("leadership transfers", "leadership transfers that verifiably took effect", needs_cluster=True),
    "commands": Group("operators' commands", "declared commands that ran", needs_cluster=False),
    "members": Group("membership changes", "membership changes that verifiably took effect", needs_cluster=True),
    "clients": Group("client faults", "client faults that verifiably took effect", needs_cluster=False),
}


@dataclass(frozen=True, slots=True)
class FaultTraits:
    """The traits of one kind of fault."""

    #: A key of `GROUPS`.
    group: str | None
    row: Row
    reach: Reach
    effect: Effect
    exit: Exit
    unsynced: Unsynced
    _: KW_ONLY
    topology: Topology | None
    #: Whether it leaves a server in its cluster, so that the others can ignore it unless that server leads.
    only_slows: bool
    #: The detail of its history event that limits the delay (ms) of each message. Without one, a delay has no limit.
    lag: str | None
    #: Completes "n1 is ...", or "links of n1 are ..." in the group `links`. None gives "hit by the fault KIND".
    participle: str | None

    @property
    def closes(self) -> bool:
        return self.effect in (Effect.RESTARTS, Effect.CLOSES, Effect.DROPS)

    @property
    def may_end_process(self) -> bool:
        return self.effect is Effect.RESTARTS or self.exit is Exit.POSSIBLE

    @property
    def client_facing(self) -> bool:
        return self.reach is Reach.CLIENT_LINKS


# fmt: off
UNLISTED = FaultTraits(
    None, Row.OTHER, Reach.SERVERS, Effect.CLOSES, Exit.NONE, Unsynced.KEPT,
    topology=None, only_slows=False, lag=None, participle=None,
)

TRAITS: Mapping[str, FaultTraits] = {
    "partition": FaultTraits(
        "partitions", Row.PARTITIONS, Reach.SERVERS, Effect.LOSES_PACKETS, Exit.NONE, Unsynced.KEPT,
        topology=Topology.CUT, only_slows=False, lag=None, participle=None,
    ),
    "kill": FaultTraits(
        "kills", Row.KILLS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=Topology.DOWN, only_slows=False, lag=None, participle="killed",
    ),
    "pause": FaultTraits(
        "pauses", Row.PAUSES, Reach.SERVERS, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=Topology.DOWN, only_slows=False, lag=None, participle="paused",
    ),
    "stop": FaultTraits(
        "stops", Row.STOPS, Reach.SERVERS, Effect.RESTARTS, Exit.GRACEFUL, Unsynced.KEPT,
        topology=Topology.DOWN, only_slows=False, lag=None, participle="stopped",
    ),
    "upgrade": FaultTraits(
        "stops", Row.UPGRADES, Reach.SERVERS, Effect.RESTARTS, Exit.GRACEFUL, Unsynced.KEPT,
        topology=Topology.DOWN, only_slows=False, lag=None, participle="upgraded",
    ),
    "crash-loop": FaultTraits(
        "stops", Row.KILLS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "delay": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=True, lag="delay", participle="delayed",
    ),
    "throttle": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=True, lag=None, participle="throttled",
    ),
    "stall": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="stalled",
    ),
    "reset": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.CLOSES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="reset",
    ),
    "flapping": FaultTraits(
        "links", Row.PARTITIONS, Reach.SERVERS, Effect.LOSES_PACKETS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="flapping",
    ),
    "large-packets": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.LOSES_PACKETS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="dropping large packets",
    ),
    "loss": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.LOSES_PACKETS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="dropping packets",
    ),
    "duplicate": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="duplicating messages",
    ),
    "reorder": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="reordering messages",
    ),
    "corrupt": FaultTraits(
        "links", Row.LINKS, Reach.SERVERS, Effect.CLOSES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="corrupting messages",
    ),
    "clock": FaultTraits(
        "clocks", Row.CLOCKS, Reach.SERVERS, Effect.SHIFTS_CLOCK, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "starve": FaultTraits(
        "starvations", Row.OTHER, Reach.SERVERS, Effect.DEGRADES, Exit.POSSIBLE, Unsynced.KEPT,
        topology=None, only_slows=True, lag=None, participle=None,
    ),
    "disk-stall": FaultTraits(
        "disks", Row.DISKS, Reach.SERVERS, Effect.DEGRADES, Exit.GIVES_UP, Unsynced.KEPT,
        topology=None, only_slows=True, lag=None, participle=None,
    ),
    "disk-slow": FaultTraits(
        "disks", Row.DISKS, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.AT_RISK,
        topology=None, only_slows=True, lag="slow_ms", participle=None,
    ),
    "disk-full": FaultTraits(
        "disks", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.GIVES_UP, Unsynced.AT_RISK,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "disk-error": FaultTraits(
        "disks", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.GIVES_UP, Unsynced.AT_RISK,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "disk-lose-unsynced": FaultTraits(
        "disks", Row.POWER, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.LOST,
        topology=None, only_slows=False, lag=None, participle="killed, losing unsynced data",
    ),
    "power-cut": FaultTraits(
        "disks", Row.POWER, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.LOST,
        topology=Topology.DOWN, only_slows=False, lag=None, participle=None,
    ),
    "disk-flip": FaultTraits(
        "files", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "disk-truncate": FaultTraits(
        "files", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "disk-restore": FaultTraits(
        "files", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "disk-wipe": FaultTraits(
        "files", Row.DISKS, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "transfer": FaultTraits(
        "transfers", Row.OTHER, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "membership": FaultTraits(
        "members", Row.OTHER, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "command": FaultTraits(
        "commands", Row.OTHER, Reach.SERVERS, Effect.DEGRADES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "client-pause": FaultTraits(
        "clients", Row.CLIENT_PAUSES, Reach.CLIENTS, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="paused",
    ),
    "client-partition": FaultTraits(
        "clients", Row.REQUESTS, Reach.CLIENT_LINKS, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=Topology.UNREACHABLE, only_slows=True, lag=None, participle=None,
    ),
    "client-kill": FaultTraits(
        "clients", Row.CLIENT_KILLS, Reach.CLIENTS, Effect.CLOSES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="killed",
    ),
    "client-clock": FaultTraits(
        "clients", Row.CLIENT_CLOCKS, Reach.CLIENTS, Effect.SHIFTS_CLOCK, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "client-disconnect": FaultTraits(
        "clients", Row.REQUESTS, Reach.CLIENTS, Effect.CLOSES, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle="disconnected",
    ),
    "lose-reply": FaultTraits(
        "clients", Row.REQUESTS, Reach.CLIENT_LINKS, Effect.DROPS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "drop-request": FaultTraits(
        "clients", Row.REQUESTS, Reach.REQUEST, Effect.DROPS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "drop-reply": FaultTraits(
        "clients", Row.REQUESTS, Reach.REQUEST, Effect.DROPS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "error-reply": FaultTraits(
        "clients", Row.REQUESTS, Reach.REQUEST, Effect.REJECTS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "hold-request": FaultTraits(
        "clients", Row.REQUESTS, Reach.REQUEST, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    "hold-reply": FaultTraits(
        "clients", Row.REQUESTS, Reach.REQUEST, Effect.DELAYS, Exit.NONE, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
    # No injector has this name; histories of other tools do.
    "restart": FaultTraits(
        None, Row.OTHER, Reach.SERVERS, Effect.RESTARTS, Exit.KILLED, Unsynced.KEPT,
        topology=None, only_slows=False, lag=None, participle=None,
    ),
}
# fmt: on


def traits(kind: str) -> FaultTraits:
    return TRAITS.get(kind, UNLISTED)


def kinds_with(*values: Effect | Exit | Row | Unsynced) -> frozenset[str]:
    """Return the kinds of fault that have any of these values among their traits."""
    wanted = set(values)
    return frozenset(kind for kind, one in TRAITS.items() if wanted & {one.effect, one.exit, one.row, one.unsynced})
