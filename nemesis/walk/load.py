"""What a walk asks of the workload. The workload `steady` does all of it, and any other none."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

from checker.history import Event

#: The calls a second while a node must miss next to nothing, while nodes return, and at most.
QUIET_RATE, LOW_RATE, FULL_RATE = 0.5, 12, 5000
#: The grants after which an absent node may need a snapshot.
MANY_GRANTS = 130


class Load(Protocol):
    #: Whether a key was not as it must be. The next fault might repair it.
    has_suspect: bool = False

    def set_rate(self, rate: float | None) -> None:
        """Make at most so many calls a second; None: as many as the scenario says."""
        return

    def burst(self, rate: float) -> None:
        """Make at least so many calls a second, and keep some of the next grants."""
        return

    def hurry(self, nodes: Collection[str]) -> None:
        """Ask each of these nodes for a lock now, whatever the rate, and again until it grants one."""
        return

    def rush(self, node: str) -> None:
        """Let each idle client of the node write now."""
        return

    def hush(self, nodes: Collection[str]) -> None:
        """Send no write or renewal to exactly these nodes."""
        return

    def recheck(self, nodes: Collection[str]) -> None:
        """Let each holder at these nodes ask whether it still has its latest lock."""
        return

    def avoid(self, nodes: Collection[str]) -> None:
        """Let the holders at these nodes only renew and check their locks."""
        return

    def read_back(self, nodes: Sequence[str]) -> None:
        """Start to ask these nodes for the keys of earlier epochs."""
        return

    def take_over(self, nodes: Sequence[str]) -> None:
        """Start to ask these nodes only for the locks that have expired behind a node that is away."""
        return

    @property
    def is_reading(self) -> bool:
        return False

    @property
    def has_taken_over(self) -> bool:
        """Whether the former holder of such a lock is still being asked about it."""
        return False

    def waiter(self) -> int | None:
        """Return a client that is queued for a lock, with another about to queue behind it."""
        return None


class Calls(Protocol):
    """Makes single calls through the workload's clients. Each returns its completion, which also stands for a grant."""

    lease_s: float

    def new_key(self) -> str: ...

    def clients_at(self, node: str) -> int: ...

    async def acquire(self, node: str, key: str, *, must_be_free: bool = False) -> Event | None:
        """Ask for a key without waiting, through a client of the node that does not hold it."""

    async def use(self, grant: Event, f: str, leases: int = 1) -> Event | None:
        """Let its holder release, check or renew a grant. Return None if it is gone, or the lock has no such call."""

    def hand_over(self) -> None:
        """Leave it to the workload to release the remaining grants."""


class Floods(Protocol):
    """Sends a node more writes at once than the workload has clients."""

    async def ready(self, node: str) -> None:
        return

    def send(self, node: str, count: int) -> None:
        return

    def ebb(self, node: str) -> None:
        """Take note that the node is about to return."""
        return


class NoFloods(Floods):
    """Stands in where the clients have no threads."""


class OtherLoad(Load):
    """A workload that takes no orders."""
