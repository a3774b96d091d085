"""Unusual settings for simulated nodes and their network.

These are not faults: a correct service keeps its guarantees with any of these values.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable


@dataclass(frozen=True, slots=True)
class SimulationOptions:
    """Overrides for one simulation. None keeps the default."""

    #: The fraction of peer messages that are duplicated up to ten seconds later, possibly after a leader change or
    #: restart.
    late: float = 0.0
    #: The election timeout.
    election_ms: int | None = None
    #: The snapshot bytes per message.
    chunk_bytes: int | None = None
    #: The maximum entries per append.
    append_entries: int | None = None
    #: A node processes the inputs and timers of this interval as one batch.
    batch_ms: int = 0


DEFAULT_OPTIONS = SimulationOptions()


@runtime_checkable
class SupportsSimulationOptions(Protocol):
    """A place that accepts simulation options before it starts."""

    oddities: SimulationOptions
