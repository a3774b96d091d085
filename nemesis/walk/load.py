"""What a walk asks of the workload. The workload `steady` does all of it, and any other none."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol


class Load(Protocol):
    #: Whether a key was not as it must be. The next fault might repair it.
    has_suspect: bool = False

    def set_rate(self, rate: float | None) -> None:
        """Make at most so many calls a second; None: as many as the scenario says."""
        return

    def burst(self, rate: float) -> None:
        """Make at least so many calls a second, and keep some of the next grants."""
        return

    def avoid(self, nodes: Collection[str]) -> None:
        """Let the holders at these nodes only renew and check their locks."""
        return

    def read_back(self, nodes: Sequence[str]) -> None:
        """Start to ask these nodes for the keys of earlier epochs."""
        return

    @property
    def is_reading(self) -> bool:
        return False

    def waiter(self) -> int | None:
        """Return a client that is queued for a lock, with another about to queue behind it."""
        return None


class OtherLoad(Load):
    """A workload that takes no orders."""
