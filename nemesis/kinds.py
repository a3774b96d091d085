"""The fault kinds, with their required capabilities, target types and parameters, and how the testbed uses each.

Parameters are described as data, so that one reader, writer and validator serve all kinds. A parameter's `form`
determines its syntax in a file and its type in a `FaultSpec`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum, StrEnum, auto
from types import MappingProxyType

from cluster.faulty.power import Keeps
from cluster.places.base import Capability, Clock
from nemesis import drawing
from nemesis.drawing import Draw, Move, Part
from nemesis.drawing import Value as Value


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
    MOVES = "a list of moves"  # see `nemesis.walk.move_names`
    SITUATIONS = "a list of situations"  # their names, from `nemesis.walk.situations`


class TargetType(StrEnum):
    """What a kind of fault acts on, such as nodes, links or clients."""

    LINKS = "links"  # given as a shape, a target's links, or explicit cuts
    NODES = "nodes"
    CLIENTS = "clients"
    NOBODY = "nobody"  # composed of other kinds


class Proxy(Enum):
    """What a proxy in front of each client is to a kind of fault."""

    FAILS_MESSAGE = auto()  # it ends one request with an error, so the fault has no duration
    HOLDS_MESSAGE = auto()  # it delays one request or reply
    NEEDED = auto()  # it injects the fault in another way
    SHOWS_RETRIES = auto()  # the fault makes libraries retry, which only the recorded traffic shows
    HARMLESS = auto()  # the fault looks the same through it
    AVOIDED = auto()  # the fault may not: connections to a dead server are reset rather than refused


@dataclass(frozen=True, slots=True)
class Parameter:
    """One option of a fault kind. `default` None means no default. `limits` are the minimum and maximum in the parsed
    value's unit. `choices` is for the form CHOICE."""

    form: Form
    default: Value | None = None
    required: bool = False
    limits: tuple[float, float] = (0, float("inf"))
    choices: tuple[str, ...] = ()
    #: Its meaning, for the manual.
    about: str = ""


@dataclass(frozen=True, slots=True)
class Kind:
    """The definition of a fault kind.

    Exactly one of the parameters in `one_of` must be given. `nodes_min` is the minimum cluster size. `targets` maps the
    allowed target names to their minimum cluster sizes; if empty, all are allowed.

    The keyword-only fields have no default: other modules derive their lists from them, and a kind that was left out
    of one would go unnoticed. What the checker knows about a kind is in `checker.faults.traits`.
    """

    needs: Capability | None
    aims: TargetType
    parameters: Mapping[str, Parameter] = field(default_factory=dict)
    one_of: Collection[str] = ()
    nodes_min: int = 1
    targets: Mapping[str, int] = field(default_factory=dict)
    _: KW_ONLY
    #: Its effect and how it ends, for the manual.
    about: str
    #: How the fault `random` draws it; None if it cannot.
    random: Draw | None
    #: How the search uses it; None if it does not (see `nemesis.walk.moves`).
    move: Move | None
    #: The next milder kind. If that shows a bug too, what only this one does is innocent.
    weaker: str | None
    #: The kind that does the same to a client, but is aimed at it instead of its server.
    alike: str | None
    proxy: Proxy
    #: Whether its targets certainly answer nothing from the fault's start until it is healed.
    keeps_down: bool
    #: Whether it can name even a service that the nodes do not depend on; see `nemesis.other_services`.
    hits_services: bool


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
#: An option of that fault, and its values.
CONNECT, FAILS, ACCEPTED = "connect", "fails", "accepted"
DROP_REQUEST = "drop-request"
DROP_REPLY = "drop-reply"
ERROR_REPLY = "error-reply"
#: The `sender` of an error reply that does not come from the server.
GATEWAY = "gateway"
HOLD_REQUEST = "hold-request"
HOLD_REPLY = "hold-reply"
CLOCK = "clock"
DISK_STALL = "disk-stall"
DISK_SLOW = "disk-slow"
DISK_FULL = "disk-full"
DISK_ERROR = "disk-error"
#: In a script, these may follow a stall of the same disk, whose waiting calls then fail.
FAILING_DISKS = (DISK_FULL, DISK_ERROR)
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
#: A partition's option that says when its TCP connections work again, and its values.
RESUME, LATE, PROMPT = "resume", "late", "prompt"
#: The `pace` of a random fault that `nemesis.walk` runs.
CLUSTER_PACE = "cluster"
#: Its values of `steps`, which `nemesis.walk.decks` defines.
_OF_NODES = "mixed", "single", "all", "leaders", "relays", "failovers", "crashes", "rotations", "races"
MIXED, SINGLE, ALL_NODES, LEADERS, RELAYS, FAILOVERS, CRASHES, ROTATIONS, RACES = _OF_NODES
STORES, OWNERS, LAPSES, RENEWALS, VARIANTS = _HANDOVERS = "stores", "owners", "lapses", "renewals", "variants"
STEPS = *_OF_NODES, *_HANDOVERS
#: Its option that names the first situations.
FIRST = "first"
#: Its options with the moves to repeat, and with those to leave out.
REPEATED, SKIP = "moves", "skip"

DROPS = (DROP_REQUEST, DROP_REPLY)

#: Longer delays are equivalent to partitions for any protocol with timeouts of seconds.
_DELAY = (1, 60_000)
#: Turning something off and on faster than this measures the testbed rather than the system.
_PHASE = (20, 60_000)
_MESSAGE = {
    "request": Parameter(Form.LABEL, about="the first words of the request's label; by default, any request"),
    "nth": Parameter(Form.ORDINAL, 1, about="which of the matching requests"),
}

# fmt: off
KINDS: Mapping[str, Kind] = MappingProxyType(
    {
        PARTITION: Kind(
            Capability.CUT_LINKS, TargetType.LINKS,
            {
                "port": Parameter(Form.PORT, about="cut only this named port"),
                RESUME: Parameter(
                    Form.CHOICE,
                    choices=(LATE, PROMPT),
                    about="by default, TCP backs off, so a connection may stay silent for as long again as it was cut "
                    "(`late`). With `prompt`, it resumes within 0.2 s of the healing. That needs nftables and IPv4, "
                    "and does not apply to `port` or over SSH",
                ),
            },
            about="Nothing gets through, and no error is reported. Needs a `target` to isolate, `shape` or `cuts`.",
            # It has several shapes, and leaves a leader with conflicting writes. Nodes also restart between epochs.
            random=Draw(only_named=False), move=Move(Part.OUTAGE, 32, rank=3),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=True,
        ),
        FLAPPING: Kind(
            Capability.CUT_LINKS, TargetType.LINKS,
            {
                "port": Parameter(Form.PORT, about="cut only this named port"),
                "down": Parameter(Form.SPAN, (100, 800), limits=_PHASE, about="time cut"),
                "up": Parameter(Form.SPAN, (100, 800), limits=_PHASE, about="time connected"),
            },
            about="The links are cut and restored repeatedly.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 1, drawing.walk_flapping, rank=8),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=True,
        ),
        DELAY: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS,
            {"delay": Parameter(Form.SPAN, required=True, limits=_DELAY, about="drawn for each chunk")},
            about="Data arrives late, but in order.",
            random=Draw(drawing.random_delay, only_named=False),
            move=Move(Part.BACKGROUND, 2, drawing.walk_delay, rank=18, several=True),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        THROTTLE: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS,
            {"rate": Parameter(Form.SPEED, required=True, limits=(100, 1e12), about="such as `20KB/s`")},
            about="Bandwidth is limited.",
            random=Draw(drawing.random_throttle, only_named=False),
            move=Move(Part.HINDRANCE, 0.5, drawing.walk_throttle, rank=15),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        STALL: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS,
            about="Open connections stop, while new ones work.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 1, rank=13),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        RESET: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS,
            {"interval": Parameter(Form.SPAN, (200, 1000), limits=_PHASE, about="time between resets")},
            about="Connections are reset repeatedly.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 1, lambda _: {"interval": (20, 400)}, rank=12),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        LARGE_PACKETS: Kind(
            Capability.SHAPE_LINKS, TargetType.LINKS,
            {"largest": Parameter(Form.SIZE, 1000, limits=(64, 1e6), about="the largest chunk that passes")},
            about="A large chunk blocks its connection.",
            random=Draw(drawing.random_largest, only_named=False),
            move=Move(Part.HINDRANCE, 0.5, drawing.walk_large_packets, rank=14),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        LOSS: Kind(
            Capability.LOSE_PACKETS, TargetType.LINKS,
            {"share": Parameter(Form.SHARE, 0.05, about="of the packets")},
            about="Packets are lost, and TCP retransmits them.",
            random=Draw(drawing.random_share, only_named=False), move=Move(Part.BACKGROUND, 0.5, rank=19),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DUPLICATE: Kind(
            Capability.SHAPE_FRAMES, TargetType.LINKS,
            {"share": Parameter(Form.SHARE, 0.2, about="of the frames")},
            about="Frames arrive twice.",
            random=Draw(drawing.random_share, only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        REORDER: Kind(
            Capability.SHAPE_FRAMES, TargetType.LINKS,
            {"share": Parameter(Form.SHARE, 0.2, about="of the frames")},
            about="Frames arrive out of order.",
            random=Draw(drawing.random_share, only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        CORRUPT: Kind(
            Capability.CORRUPT_LINKS, TargetType.LINKS,
            {"share": Parameter(Form.SHARE, 0.05, about="of the chunks")},
            about="Bits are flipped in a way that TCP does not notice.",
            random=Draw(drawing.random_share, only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        KILL: Kind(
            Capability.KILL, TargetType.NODES,
            {"stagger": Parameter(Form.SPAN, limits=(0, 2_000), about="delay between restarts, in random order")},
            about="All targets get SIGKILL at once, and later restart with the same data.",
            random=Draw(drawing.random_stagger, only_named=False),
            move=Move(Part.OUTAGE, 8, drawing.walk_kill, rank=1, several=True),
            weaker=PAUSE, alike=None, proxy=Proxy.AVOIDED, keeps_down=True, hits_services=True,
        ),
        STOP: Kind(
            Capability.KILL, TargetType.NODES,
            about="The node gets SIGTERM, and SIGKILL after 3 s. It later restarts. With `compose` or `image`, "
            "SIGKILL comes after `stop_grace_period`: 10 s by default, and at most 15 s.",
            random=Draw(only_named=False), move=Move(Part.OUTAGE, 1, rank=5),
            weaker=PAUSE, alike=None, proxy=Proxy.AVOIDED, keeps_down=True, hits_services=True,
        ),
        CRASH_LOOP: Kind(
            Capability.KILL, TargetType.NODES,
            {
                "down": Parameter(Form.SPAN, (50, 500), limits=_PHASE, about="time down"),
                "up": Parameter(Form.SPAN, (100, 1500), limits=_PHASE, about="time up"),
            },
            about="The node is killed and restarted repeatedly, and left running.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 1, rank=7),
            weaker=KILL, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=True,
        ),
        PAUSE: Kind(
            Capability.PAUSE, TargetType.NODES,
            about="The node gets SIGSTOP, and later SIGCONT. Its connections stay open.",
            random=Draw(only_named=False), move=Move(Part.OUTAGE, 2, rank=4, several=True),
            weaker=None, alike=None, proxy=Proxy.SHOWS_RETRIES, keeps_down=True, hits_services=True,
        ),
        CLIENT_PARTITION: Kind(
            Capability.CUT_CLIENTS, TargetType.NODES,
            about="The node is cut off from clients, but not from its peers. Queued bytes arrive afterwards.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 0.5, rank=17),
            weaker=None, alike=CLIENT_DISCONNECT, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        LOSE_REPLY: Kind(
            Capability.LOSE_REPLIES, TargetType.NODES,
            about="The node executes its next request, but the reply is lost and the connection reset.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=DROP_REPLY, proxy=Proxy.SHOWS_RETRIES, keeps_down=False, hits_services=False,
        ),
        CLIENT_PAUSE: Kind(
            None, TargetType.CLIENTS,
            about="The client is paused, and may outlive its lease. A library's client gets SIGSTOP, which also stops "
            "its renewals.",
            random=Draw(only_named=False), move=Move(Part.BACKGROUND, 0.5, rank=22),
            weaker=None, alike=None, proxy=Proxy.HARMLESS, keeps_down=False, hits_services=False,
        ),
        CLIENT_KILL: Kind(
            Capability.HAVE_CLIENT_PROCESSES, TargetType.CLIENTS,
            {
                "by": Parameter(
                    Form.CHOICE,
                    "sigkill",
                    choices=("sigkill", "sigterm", "exit"),
                    about="`exit` ends the program normally, which runs its exit hooks and destructors",
                )
            },
            about="A library's client is ended, and replaced when the fault ends. One that lingers for 2 s is killed.",
            random=Draw(only_named=True), move=Move(Part.BACKGROUND, 2, rank=23),
            weaker=None, alike=None, proxy=Proxy.HARMLESS, keeps_down=False, hits_services=False,
        ),
        CLIENT_CLOCK: Kind(
            Capability.HAVE_CLIENT_PROCESSES, TargetType.CLIENTS,
            {"jump": Parameter(Form.STEP, required=True, about="such as `+60s`")},
            about="The wall clock of a library's client jumps.",
            random=Draw(drawing.random_client_clock, only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.HARMLESS, keeps_down=False, hits_services=False,
        ),
        CLIENT_DISCONNECT: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            {
                "mode": Parameter(
                    Form.CHOICE, "silent", choices=("silent", "reset"), about="whether its connections hang or fail"
                ),
                CONNECT: Parameter(
                    Form.CHOICE, FAILS, choices=(FAILS, ACCEPTED),
                    about="with `accepted`, a new connection is established before it hangs or fails, as at a load "
                    "balancer without servers; the replays of releases up to 0.5 imply that",
                ),
            },
            about="The client cannot reach any node.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.NEEDED, keeps_down=False, hits_services=False,
        ),
        DROP_REQUEST: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            _MESSAGE,
            about="One request is lost, and its connection reset. Needs no `for`.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.FAILS_MESSAGE, keeps_down=False, hits_services=False,
        ),
        DROP_REPLY: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            _MESSAGE,
            about="One request is executed, but its reply is lost and its connection reset. Needs no `for`.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.FAILS_MESSAGE, keeps_down=False, hits_services=False,
        ),
        ERROR_REPLY: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            {
                **_MESSAGE,
                "sender": Parameter(
                    Form.CHOICE, choices=("server", GATEWAY), about="a gateway answers HTTP/1 with a 502 page in HTML"
                ),
            },
            about="One request fails with an error that its server can send. Needs no `for`.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.FAILS_MESSAGE, keeps_down=False, hits_services=False,
        ),
        HOLD_REQUEST: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            _MESSAGE,
            about="One request is delayed, with everything behind it.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.HOLDS_MESSAGE, keeps_down=False, hits_services=False,
        ),
        HOLD_REPLY: Kind(
            Capability.LOSE_REPLIES, TargetType.CLIENTS,
            _MESSAGE,
            about="One reply is delayed, with everything behind it.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.HOLDS_MESSAGE, keeps_down=False, hits_services=False,
        ),
        CLOCK: Kind(
            Capability.TURN_LEASE_CLOCKS,  # or wall clocks: see `needs`
            TargetType.NODES,
            {
                "clock": Parameter(
                    Form.CLOCK, "lease", about="`lease` or `wall`; `wall` if no lease clock can be shifted"
                ),
                "jump": Parameter(Form.STEP, about="one step, such as `+60s`"),
                "strobe": Parameter(Form.STEP, about="a step that is made and undone repeatedly"),
                "period": Parameter(Form.SPAN, (100, 500), limits=_PHASE, about="time between a strobe's steps"),
                "rate": Parameter(Form.FACTOR, limits=(0.01, 100), about="the clock's speed; not 1"),
            },
            one_of=("jump", "strobe", "rate"),
            about="The node's clock jumps or runs at the wrong speed. A lease clock never goes back, even when the "
            "fault ends.",
            random=Draw(drawing.random_clock, only_named=True),
            move=Move(Part.BACKGROUND, 1, drawing.walk_clock, rank=21),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=True,
        ),
        DISK_STALL: Kind(
            Capability.BREAK_DISKS, TargetType.NODES,
            about="Writes block until the fault ends.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 1, rank=9),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_SLOW: Kind(
            Capability.BREAK_DISKS, TargetType.NODES,
            {"slow": Parameter(Form.SPAN, (20, 200), limits=(1, 10_000), about="time per sync, drawn once")},
            about="Syncs are slow. A kill meanwhile loses unsynced data; other kills lose none.",
            random=Draw(only_named=False),
            move=Move(Part.BACKGROUND, 2, lambda _: {"slow": (5, 300)}, rank=20, several=True),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_FULL: Kind(
            Capability.BREAK_DISKS, TargetType.NODES,
            about="Writes fail with ENOSPC. A node that exits is restarted when the fault ends.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 0.5, rank=10),
            weaker=KILL, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_ERROR: Kind(
            Capability.BREAK_DISKS, TargetType.NODES,
            about="Writes and syncs fail with EIO. A node that exits is restarted when the fault ends.",
            random=Draw(only_named=False), move=Move(Part.HINDRANCE, 0.5, rank=11),
            weaker=KILL, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_LOSE_UNSYNCED: Kind(
            Capability.BREAK_DISKS, TargetType.NODES,
            {"slow": Parameter(Form.SPAN, (20, 60), about="time per sync, drawn once")},
            about="The node is killed while it has unsynced data, and restarts without that data.",
            random=Draw(only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        POWER_CUT: Kind(
            Capability.CUT_POWER, TargetType.NODES,
            {
                "before": Parameter(
                    Form.CALL,
                    about="cut just before a `create`, `write`, `truncate`, `sync`, `rename` or `unlink`, optionally "
                    "of files that match a pattern. In file names, `N` replaces each number, and a directory "
                    "ends with a slash. `ID.started` then means that the disk is being watched",
                ),
                "nth": Parameter(Form.ORDINAL, 1, about="which of the matching calls"),
                "within": Parameter(Form.SPAN, (10_000, 10_000), limits=_PHASE, about="how long to wait for the call"),
                "error": Parameter(
                    Form.SPAN,
                    limits=(0, 10_000),
                    about="the call fails with EIO instead, and the power is cut this much later",
                ),
                "keeps": Parameter(
                    Form.CHOICE,
                    Keeps.NOTHING.value,
                    choices=tuple(one.value for one in Keeps),
                    about="what survives unsynced: `setup` is all from before the nodes were first ready, `names` "
                    "adds directory changes, and `writes` is everything",
                ),
            },
            about="All targets lose power at one instant, and restart without what they had not synced. The history "
            "lists their disk calls under `detail.calls`.",
            random=Draw(only_named=True), move=Move(Part.OUTAGE, 8, drawing.walk_power_cut, rank=2, several=True),
            weaker=KILL, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_FLIP: Kind(
            Capability.CHANGE_FILES, TargetType.NODES,
            {
                "file": Parameter(Form.PATTERN, "*", about="one non-empty match is drawn"),
                "bits": Parameter(Form.SIZE, 1, limits=(1, 1e6), about="how many bits to flip"),
                # Spare the end of the file, where a node cannot distinguish corruption from a torn write.
                "share": Parameter(Form.SHARE, 0.9, about="the leading part of the file to damage"),
            },
            about="The node is killed, and restarts with flipped bits in a file. If it refuses to start, its data is "
            "restored.",
            random=Draw(drawing.random_bits, only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_TRUNCATE: Kind(
            Capability.CHANGE_FILES, TargetType.NODES,
            {
                "file": Parameter(Form.PATTERN, "*", about="one non-empty match is drawn"),
                "share": Parameter(Form.SHARE, 0.3, about="the part to cut off"),
            },
            about="The node is killed, and restarts with a truncated file. If it refuses to start, its data is "
            "restored.",
            random=Draw(only_named=False), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_RESTORE: Kind(
            Capability.CHANGE_FILES, TargetType.NODES,
            {
                "age": Parameter(
                    Form.SPAN, required=True, limits=(100, 3_600_000), about="of the copy; at most that of the run"
                )
            },
            about="The node is killed, and restarts with an old copy of its data. This breaks the assumptions of any "
            "replicated system.",
            random=Draw(drawing.random_age, only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        DISK_WIPE: Kind(
            Capability.CHANGE_FILES, TargetType.NODES,
            about="The node is killed, and restarts without its data. This breaks the assumptions of any replicated "
            "system.",
            random=Draw(only_named=True), move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        TRANSFER: Kind(
            Capability.MOVE_LEADERSHIP, TargetType.NODES,
            {"interval": Parameter(Form.SPAN, limits=_PHASE, about="repeat, each time to a random target")},
            nodes_min=2,
            targets={"follower": 2},
            about="Leadership moves to the node.",
            random=Draw(drawing.random_interval, only_named=False), move=Move(Part.OPERATION, 3, rank=24),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        MEMBERSHIP: Kind(
            Capability.CHANGE_MEMBERS, TargetType.NODES,
            {
                "change": Parameter(
                    Form.CHOICE,
                    "remove",
                    choices=("remove", "replace"),
                    about="`replace` also kills the node and deletes its data",
                )
            },
            nodes_min=2,
            # Random targets must leave a majority of the original cluster, which is impossible with two nodes.
            targets=dict.fromkeys(("one", "minority", "leader", "follower"), 3),
            about="The node is removed from the cluster, and later added again, which needs a majority. Skipped if "
            "the remaining nodes would have no quorum.",
            random=Draw(drawing.random_change, only_named=False), move=Move(Part.HINDRANCE, 2, rank=6),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        COMMAND: Kind(
            Capability.RUN_COMMANDS, TargetType.NODES,
            {
                "name": Parameter(Form.NAME, required=True, about="the command"),
                "node": Parameter(Form.NAME, about="the node that its placeholders stand for; by default, the target"),
                "outcome": Parameter(
                    Form.CHOICE,
                    "success",
                    choices=("success", "any"),
                    about="`any` counts the fault even if the command fails",
                ),
            },
            about="One of the declared `commands` runs in the node's container. It must end within 20 s.",
            random=None, move=Move(Part.OPERATION, 4, rank=25),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        UPGRADE: Kind(
            Capability.REPLACE_IMAGES, TargetType.NODES,
            about="The node starts the run on the `previous` image. It is stopped, and restarts on the new one with "
            "the same address, settings and volumes.",
            random=None, move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        STARVE: Kind(
            Capability.STARVE_CPU,  # or memory: see `needs`
            TargetType.NODES,
            {
                "cpu": Parameter(Form.SHARE, limits=(0.01, 1), about="of one core"),
                "memory": Parameter(Form.MEMORY, limits=(2**20, float("inf")), about="at least 6MiB in Docker"),
            },
            one_of=("cpu", "memory"),
            about="The node's CPU or memory is limited. It restarts if it ran out of memory.",
            random=Draw(drawing.random_starve, only_named=False),
            move=Move(Part.HINDRANCE, 0.5, lambda _: {"cpu": 0.02}, rank=16),
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
        RANDOM: Kind(
            None, TargetType.NOBODY,
            {
                "kinds": Parameter(
                    Form.KINDS,
                    about="any but `command` and `upgrade`. Drawn only if named here: `clock`, `disk-restore`, "
                    "`disk-wipe`, `lose-reply`, client faults other than `client-pause`, and disk faults of "
                    "your own containers",
                ),
                "pace": Parameter(
                    Form.CHOICE,
                    choices=("timer", CLUSTER_PACE),
                    about="with `cluster`, faults of the named `kinds` follow one another for the time `for`, each as "
                    "soon as the nodes serve again. This is how `fuzz` searches a cluster, and allows `command`",
                ),
                "steps": Parameter(
                    Form.CHOICE,
                    choices=STEPS,
                    about="with `pace: cluster`: by default, each node goes before the last one returns (`mixed`). "
                    "`leaders` aims only at those, and `relays` also waits for every failover. `rotations` are "
                    "short relays of any node, with few writes and no further restarts. The cluster recovers "
                    "between faults of `single` nodes, of `all`, `crashes` of one or all, whole `failovers`, and "
                    "aimed `races`, which come once each. So do the "
                    "[handovers](../internals/cluster-search.md#handovers) of `stores`, `owners`, `lapses`, `renewals` "
                    "and `variants`, with the workload `steady`. Except with `single`, `delay` and `disk-slow` are "
                    "slight and last throughout",
                ),
                FIRST: Parameter(
                    Form.SITUATIONS,
                    about="with `mixed`, `leaders` or `relays`: the "
                    "[situations](../internals/cluster-search.md#situations) to begin with, "
                    "such as `pause+flooded+ahead`",
                ),
                REPEATED: Parameter(
                    Form.MOVES,
                    about="with `pace: cluster`: the [moves](../internals/cluster-search.md#moves) to repeat in turn, "
                    "instead of drawing any",
                ),
                SKIP: Parameter(Form.MOVES, about="with `pace: cluster`: the moves to avoid while others are left"),
            },
            about="The seed selects about half of the kinds that the place supports, and their severity. Link faults "
            "are drawn only between nodes. For a library on several nodes, every second fault kills, pauses or "
            "isolates the leader, or else each node in turn, unless you name `kinds`. If leases are fixed, a "
            "holder is paused meanwhile.",
            random=None, move=None,
            weaker=None, alike=None, proxy=Proxy.AVOIDED, keeps_down=False, hits_services=False,
        ),
    }
)
# fmt: on


def with_proxy(*uses: Proxy) -> tuple[str, ...]:
    """Return the kinds that use a proxy in one of these ways."""
    return tuple(name for name, kind in KINDS.items() if kind.proxy in uses)


HOLDS = with_proxy(Proxy.HOLDS_MESSAGE)
#: These end one request with an error, and have no duration.
FAILURES = with_proxy(Proxy.FAILS_MESSAGE)
MESSAGE_FAULTS = (*FAILURES, *HOLDS)
#: These need a proxy per client.
WIRE_FAULTS = (*MESSAGE_FAULTS, *with_proxy(Proxy.NEEDED))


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
