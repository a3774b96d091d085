"""What may be unusual about simulated nodes and the network between them, beside the faults of a run.

Nothing of it is a fault: a correct service keeps its promises with any of these values.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable


@dataclass(frozen=True, slots=True)
class SimulationOptions:
    """None: as usual."""

    #: The share of the messages between nodes of which a copy comes later, by up to ten seconds: after a change of
    #: leaders, or when the receiver was started again.
    late: float = 0.0
    #: How long a node hears nothing before it begins an election, in ms.
    election_ms: int | None = None
    #: Of a snapshot, so many bytes are in one message.
    chunk_bytes: int | None = None
    #: So many entries are in one append.
    append_entries: int | None = None
    #: A node does together all that has come within so many ms, and that has come due.
    batch_ms: int = 0


USUAL = SimulationOptions()


@runtime_checkable
class SupportsSimulationOptions(Protocol):
    """A place that can be told of them before it starts."""

    oddities: SimulationOptions
