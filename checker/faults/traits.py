"""What each kind of fault does, as far as the checker and the reports need to know. One row per kind.

A kind that is not listed, such as a plugin's, gets `UNLISTED`: it is assumed to interrupt its targets and close their
connections. That exempts overlaps of session locks, so a test requires a row for every built-in kind. The verifier
keeps its own list, to stay independent.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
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


@dataclass(frozen=True, slots=True)
class FaultTraits:
    """The traits of one kind of fault.

    `group` is the coverage minimum that counts it. `phrase` describes it in an explanation, with `{}` for its targets.
    `client_facing`: it names servers, but affects only their client connections. `may_crash`: it may end a server's
    process, although that is not its purpose.
    """

    group: str | None
    effect: Effect
    phrase: str | None = None
    topology: Topology | None = None
    client_facing: bool = False
    may_crash: bool = False

    @property
    def closes(self) -> bool:
        return self.effect in (Effect.RESTARTS, Effect.CLOSES, Effect.DROPS)

    @property
    def may_end_process(self) -> bool:
        return self.effect is Effect.RESTARTS or self.may_crash


UNLISTED = FaultTraits(None, Effect.CLOSES)

TRAITS: Mapping[str, FaultTraits] = {
    "partition": FaultTraits("partitions", Effect.LOSES_PACKETS, "{} cut off", Topology.CUT),
    "kill": FaultTraits("kills", Effect.RESTARTS, "{} killed", Topology.DOWN),
    "pause": FaultTraits("pauses", Effect.DELAYS, "{} paused", Topology.DOWN),
    "stop": FaultTraits("stops", Effect.RESTARTS, "{} stopped", Topology.DOWN),
    "upgrade": FaultTraits("stops", Effect.RESTARTS, "{} upgraded", Topology.DOWN),
    "crash-loop": FaultTraits("stops", Effect.RESTARTS, "{} crashing repeatedly"),
    "delay": FaultTraits("links", Effect.DELAYS),
    "throttle": FaultTraits("links", Effect.DEGRADES),
    "stall": FaultTraits("links", Effect.DEGRADES),
    "reset": FaultTraits("links", Effect.CLOSES),
    "flapping": FaultTraits("links", Effect.LOSES_PACKETS, "The link of {} is flapping"),
    "large-packets": FaultTraits("links", Effect.LOSES_PACKETS),
    "loss": FaultTraits("links", Effect.LOSES_PACKETS),
    "duplicate": FaultTraits("links", Effect.DEGRADES),
    "reorder": FaultTraits("links", Effect.DEGRADES),
    "corrupt": FaultTraits("links", Effect.CLOSES),
    "clock": FaultTraits("clocks", Effect.SHIFTS_CLOCK, "The clock of {} is skewed"),
    "starve": FaultTraits("starvations", Effect.DEGRADES, may_crash=True),
    "disk-stall": FaultTraits("disks", Effect.DEGRADES),
    "disk-slow": FaultTraits("disks", Effect.DEGRADES),
    "disk-full": FaultTraits("disks", Effect.RESTARTS),
    "disk-error": FaultTraits("disks", Effect.RESTARTS),
    "disk-lose-unsynced": FaultTraits("disks", Effect.RESTARTS),
    "power-cut": FaultTraits("disks", Effect.RESTARTS, "{} without power", Topology.DOWN),
    "disk-flip": FaultTraits("files", Effect.RESTARTS),
    "disk-truncate": FaultTraits("files", Effect.RESTARTS),
    "disk-restore": FaultTraits("files", Effect.RESTARTS),
    "disk-wipe": FaultTraits("files", Effect.RESTARTS),
    "transfer": FaultTraits("transfers", Effect.DEGRADES, "Leadership is moved"),
    "membership": FaultTraits("members", Effect.RESTARTS),
    "command": FaultTraits("commands", Effect.DEGRADES, "A command runs on {}"),
    "client-pause": FaultTraits("clients", Effect.DELAYS, "{} paused"),
    "client-partition": FaultTraits("clients", Effect.DELAYS, "{} cut off", Topology.UNREACHABLE, client_facing=True),
    "client-kill": FaultTraits("clients", Effect.CLOSES, "{} killed"),
    "client-clock": FaultTraits("clients", Effect.SHIFTS_CLOCK, "The clock of {} is skewed"),
    "client-disconnect": FaultTraits("clients", Effect.CLOSES, "{} disconnected"),
    "lose-reply": FaultTraits("clients", Effect.DROPS, "A reply from {} is lost", client_facing=True),
    "drop-request": FaultTraits("clients", Effect.DROPS, "A request from {} is lost"),
    "drop-reply": FaultTraits("clients", Effect.DROPS, "A reply to {} is lost"),
    "error-reply": FaultTraits("clients", Effect.REJECTS, "A request from {} is answered with an error"),
    "hold-request": FaultTraits("clients", Effect.DELAYS, "A request from {} is delayed"),
    "hold-reply": FaultTraits("clients", Effect.DELAYS, "A reply to {} is delayed"),
    # No injector has this name; histories of other tools do.
    "restart": FaultTraits(None, Effect.RESTARTS),
}


def traits(kind: str) -> FaultTraits:
    return TRAITS.get(kind, UNLISTED)


def kinds_with(*effects: Effect) -> frozenset[str]:
    """Return the kinds of fault that have one of these effects."""
    return frozenset(kind for kind, one in TRAITS.items() if one.effect in effects)
