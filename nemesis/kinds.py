"""The fault kinds, with their required capabilities, target types and parameters.

Parameters are described as data, so that one reader, writer and validator serve all kinds. A parameter's `form`
determines its syntax in a file and its type in a `FaultSpec`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from types import MappingProxyType

from cluster.faulty.power import Keeps
from cluster.places.base import Capability, Clock


class Form(StrEnum):
    """The syntax of a fault parameter in a scenario file. Each member's comment gives its parsed type."""

    SPAN = "a duration or a range of whole milliseconds"  # (low, high) in milliseconds
    STEP = "a duration with a sign"  # nanoseconds, not 0
    FACTOR = "a factor"  # float > 0, not 1
    SPEED = "bytes a second"  # bytes a second, at least 1
    SIZE = "bytes"  # at least 1
    MEMORY = "bytes, such as 64MiB"  # at least 1
    SHARE = "a share"  # float in (0, 1]
    PORT = "a port"  # its name, as the system gives it
    CLOCK = "a clock"  # "lease" or "wall"
    CHOICE = "a choice"  # one of the parameter's `choices`
    PATTERN = "a file's name, or a pattern such as *.log"  # str
    LABEL = "the label of a request, such as SET"  # str
    CALL = "a call to the disk, such as `rename *.tmp`"  # str
    NAME = "a name"  # str
    ORDINAL = "a position, from 1"  # int
    KINDS = "a list of faults"  # their names


class TargetType(StrEnum):
    """What a kind of fault acts on, such as nodes, links or clients."""

    LINKS = "links"  # given as a shape, a target's links, or explicit cuts
    NODES = "nodes"
    CLIENTS = "clients"
    NOBODY = "nobody"  # composed of other kinds


Value = int | float | str | tuple[int, int] | tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Parameter:
    """One option of a fault kind. `default` None means no default. `limits` are the minimum and maximum in the parsed
    value's unit. `choices` is for the form CHOICE."""

    form: Form
    default: Value | None = None
    required: bool = False
    limits: tuple[float, float] = (0, float("inf"))
    choices: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Kind:
    """The definition of a fault kind.

    Exactly one of the parameters in `one_of` must be given. `nodes_min` is the minimum cluster size. `targets` maps the
    allowed target names to their minimum cluster sizes; if empty, all are allowed.
    """

    needs: Capability | None
    aims: TargetType
    parameters: Mapping[str, Parameter] = field(default_factory=dict)
    one_of: Collection[str] = ()
    nodes_min: int = 1
    targets: Mapping[str, int] = field(default_factory=dict)


PARTITION = "partition"
KILL = "kill"
PAUSE = "pause"
STOP = "stop"
CRASH_LOOP = "crash-loop"
DELAY = "delay"
THROTTLE = "throttle"
STALL = "stall"
RESET = "reset"
FLAPPING = "flapping"
DUPLICATE = "duplicate"
REORDER = "reorder"
CORRUPT = "corrupt"
LOSS = "loss"
LARGE_PACKETS = "large-packets"
CLIENT_PARTITION = "client-partition"
LOSE_REPLY = "lose-reply"
CLIENT_PAUSE = "client-pause"
CLIENT_KILL = "client-kill"
CLIENT_CLOCK = "client-clock"
CLIENT_DISCONNECT = "client-disconnect"
DROP_REQUEST = "drop-request"
DROP_REPLY = "drop-reply"
ERROR_REPLY = "error-reply"
HOLD_REQUEST = "hold-request"
HOLD_REPLY = "hold-reply"
CLOCK = "clock"
DISK_STALL = "disk-stall"
DISK_SLOW = "disk-slow"
DISK_FULL = "disk-full"
DISK_ERROR = "disk-error"
DISK_LOSE_UNSYNCED = "disk-lose-unsynced"
POWER_CUT = "power-cut"
DISK_FLIP = "disk-flip"
DISK_TRUNCATE = "disk-truncate"
DISK_RESTORE = "disk-restore"
DISK_WIPE = "disk-wipe"
TRANSFER = "transfer"
MEMBERSHIP = "membership"
COMMAND = "command"
UPGRADE = "upgrade"
STARVE = "starve"
RANDOM = "random"

DROPS = (DROP_REQUEST, DROP_REPLY)
HOLDS = (HOLD_REQUEST, HOLD_REPLY)
#: These end one request with an error, and have no duration.
FAILURES = (*DROPS, ERROR_REPLY)
MESSAGE_FAULTS = (*DROPS, *HOLDS, ERROR_REPLY)
#: These need a proxy per client.
WIRE_FAULTS = (*MESSAGE_FAULTS, CLIENT_DISCONNECT)

#: Longer delays are equivalent to partitions for any protocol with timeouts of seconds.
_DELAY = (1, 60_000)
#: Turning something off and on faster than this measures the testbed rather than the system.
_PHASE = (20, 60_000)

KINDS: Mapping[str, Kind] = MappingProxyType(
    {
        PARTITION: Kind(Capability.CUT_LINKS, TargetType.LINKS, {"port": Parameter(Form.PORT)}),
        FLAPPING: Kind(
            Capability.CUT_LINKS,
            TargetType.LINKS,
            {
                "port": Parameter(Form.PORT),
                "down": Parameter(Form.SPAN, (100, 800), limits=_PHASE),
                "up": Parameter(Form.SPAN, (100, 800), limits=_PHASE),
            },
        ),
        DELAY: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS, {"delay": Parameter(Form.SPAN, required=True, limits=_DELAY)}
        ),
        THROTTLE: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS, {"rate": Parameter(Form.SPEED, required=True, limits=(100, 1e12))}
        ),
        STALL: Kind(Capability.SHAPE_LINKS, TargetType.LINKS),
        RESET: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS, {"interval": Parameter(Form.SPAN, (200, 1000), limits=_PHASE)}
        ),
        LARGE_PACKETS: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS, {"largest": Parameter(Form.SIZE, 1000, limits=(64, 1e6))}
        ),
        LOSS: Kind(Capability.LOSE_PACKETS, TargetType.LINKS, {"share": Parameter(Form.SHARE, 0.05)}),
        DUPLICATE: Kind(Capability.SHAPE_FRAMES, TargetType.LINKS, {"share": Parameter(Form.SHARE, 0.2)}),
        REORDER: Kind(Capability.SHAPE_FRAMES, TargetType.LINKS, {"share": Parameter(Form.SHARE, 0.2)}),
        CORRUPT: Kind(Capability.CORRUPT_LINKS, TargetType.LINKS, {"share": Parameter(Form.SHARE, 0.05)}),
        KILL: Kind(Capability.KILL, TargetType.NODES, {"stagger": Parameter(Form.SPAN, limits=(0, 2_000))}),
        STOP: Kind(Capability.KILL, TargetType.NODES),
        CRASH_LOOP: Kind(
            Capability.KILL,
            TargetType.NODES,
            {
                "down": Parameter(Form.SPAN, (50, 500), limits=_PHASE),
                "up": Parameter(Form.SPAN, (100, 1500), limits=_PHASE),
            },
        ),
        PAUSE: Kind(Capability.PAUSE, TargetType.NODES),
        CLIENT_PARTITION: Kind(Capability.CUT_CLIENTS, TargetType.NODES),
        LOSE_REPLY: Kind(Capability.LOSE_REPLIES, TargetType.NODES),
        CLIENT_PAUSE: Kind(None, TargetType.CLIENTS),
        CLIENT_KILL: Kind(Capability.HAVE_CLIENT_PROCESSES, TargetType.CLIENTS),
        CLIENT_CLOCK: Kind(
            Capability.HAVE_CLIENT_PROCESSES, TargetType.CLIENTS, {"jump": Parameter(Form.STEP, required=True)}
        ),
        CLIENT_DISCONNECT: Kind(
            Capability.LOSE_REPLIES,
            TargetType.CLIENTS,
            {"mode": Parameter(Form.CHOICE, "silent", choices=("silent", "reset"))},
        ),
        **dict.fromkeys(
            MESSAGE_FAULTS,
            Kind(
                Capability.LOSE_REPLIES,
                TargetType.CLIENTS,
                {"request": Parameter(Form.LABEL), "nth": Parameter(Form.ORDINAL, 1)},
            ),
        ),
        CLOCK: Kind(
            Capability.TURN_LEASE_CLOCKS,  # or wall clocks: see `needs`
            TargetType.NODES,
            {
                "clock": Parameter(Form.CLOCK, "lease"),
                "jump": Parameter(Form.STEP),
                "strobe": Parameter(Form.STEP),
                "period": Parameter(Form.SPAN, (100, 500), limits=_PHASE),
                "rate": Parameter(Form.FACTOR, limits=(0.01, 100)),
            },
            one_of=("jump", "strobe", "rate"),
        ),
        DISK_STALL: Kind(Capability.BREAK_DISKS, TargetType.NODES),
        DISK_SLOW: Kind(
            Capability.BREAK_DISKS, TargetType.NODES, {"slow": Parameter(Form.SPAN, (20, 200), limits=(1, 10_000))}
        ),
        DISK_FULL: Kind(Capability.BREAK_DISKS, TargetType.NODES),
        DISK_ERROR: Kind(Capability.BREAK_DISKS, TargetType.NODES),
        DISK_LOSE_UNSYNCED: Kind(Capability.BREAK_DISKS, TargetType.NODES, {"slow": Parameter(Form.SPAN, (20, 60))}),
        POWER_CUT: Kind(
            Capability.CUT_POWER,
            TargetType.NODES,
            {
                "before": Parameter(Form.CALL),
                "nth": Parameter(Form.ORDINAL, 1),
                "within": Parameter(Form.SPAN, (10_000, 10_000), limits=_PHASE),
                "error": Parameter(Form.SPAN, limits=(0, 10_000)),
                "keeps": Parameter(Form.CHOICE, Keeps.NOTHING.value, choices=tuple(one.value for one in Keeps)),
            },
        ),
        DISK_FLIP: Kind(
            Capability.CHANGE_FILES,
            TargetType.NODES,
            {
                "file": Parameter(Form.PATTERN, "*"),
                "bits": Parameter(Form.SIZE, 1, limits=(1, 1e6)),
                # Spare the end of the file, where a node cannot distinguish corruption from a torn write.
                "share": Parameter(Form.SHARE, 0.9),
            },
        ),
        DISK_TRUNCATE: Kind(
            Capability.CHANGE_FILES,
            TargetType.NODES,
            {"file": Parameter(Form.PATTERN, "*"), "share": Parameter(Form.SHARE, 0.3)},
        ),
        DISK_RESTORE: Kind(
            Capability.CHANGE_FILES,
            TargetType.NODES,
            {"age": Parameter(Form.SPAN, required=True, limits=(100, 3_600_000))},
        ),
        DISK_WIPE: Kind(Capability.CHANGE_FILES, TargetType.NODES),
        TRANSFER: Kind(
            Capability.MOVE_LEADERSHIP,
            TargetType.NODES,
            {"interval": Parameter(Form.SPAN, limits=_PHASE)},
            nodes_min=2,
            targets={"follower": 2},
        ),
        MEMBERSHIP: Kind(
            Capability.CHANGE_MEMBERS,
            TargetType.NODES,
            {"change": Parameter(Form.CHOICE, "remove", choices=("remove", "replace"))},
            nodes_min=2,
            # Random targets must leave a majority of the original cluster, which is impossible with two nodes.
            targets=dict.fromkeys(("one", "minority", "leader", "follower"), 3),
        ),
        COMMAND: Kind(
            Capability.RUN_COMMANDS,
            TargetType.NODES,
            {
                "name": Parameter(Form.NAME, required=True),
                "node": Parameter(Form.NAME),
                "outcome": Parameter(Form.CHOICE, "success", choices=("success", "any")),
            },
        ),
        UPGRADE: Kind(Capability.REPLACE_IMAGES, TargetType.NODES),
        STARVE: Kind(
            Capability.STARVE_CPU,  # or memory: see `needs`
            TargetType.NODES,
            {
                "cpu": Parameter(Form.SHARE, limits=(0.01, 1)),
                "memory": Parameter(Form.MEMORY, limits=(2**20, float("inf"))),
            },
            one_of=("cpu", "memory"),
        ),
        RANDOM: Kind(None, TargetType.NOBODY, {"kinds": Parameter(Form.KINDS)}),
    }
)


def parameters(kind: str) -> Mapping[str, Parameter]:
    """Return a kind's parameters, or none if the kind is unknown."""
    return KINDS[kind].parameters if kind in KINDS else {}


def needs(kind: str, options: Mapping[str, Value]) -> Capability | None:
    """Return the capability that a fault of this kind needs with these options."""
    if kind == CLOCK and options.get("clock") == Clock.WALL:
        return Capability.TURN_WALL_CLOCKS
    if kind == STARVE and "memory" in options:
        return Capability.STARVE_MEMORY
    if "port" in options and kind in (PARTITION, FLAPPING):
        return Capability.CUT_PORTS
    return KINDS[kind].needs
