"""The interface between the nemesis and its fault injectors.

`prepare` chooses targets without changing anything. `apply` injects the fault and returns evidence of its effect.
`undo` reverts only this fault and leaves other active ones in place. `confirm` returns evidence of healing, or says
what could not be verified. Other faults may start and end between `apply` and `undo`.

Evidence and skip reasons are recorded in the history. Rewording them changes the digests of simulated histories; see
CONTRIBUTING.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec


class Skipped(Exception):
    """The fault was not applied, or there is no evidence that it took effect."""


class Inapplicable(Skipped):
    """The system under test gave the fault nothing to act on, such as the request or the disk call that it awaited."""


class RefutedError(Exception):
    """Raised by `confirm`: what happened during the fault contradicts the evidence that `apply` gave."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A planned fault whose targets have been chosen.

    `detail` is recorded in the history and the fault ledger. `explicit` is the fault's spec with every random choice
    filled in, for replay; its times are still the planned ones. `breaks` lists the scenario's declared assumptions that
    the fault violates.
    """

    id: str
    kind: str
    targets: tuple[str, ...]
    detail: Mapping[str, Any]
    explicit: FaultSpec
    summary: str = field(compare=False)
    breaks: tuple[str, ...] = ()


def evidence_budget_s(fault: Fault, usual_s: float) -> float:
    """Return how long a fault's links or disks may stay idle before it is skipped, in seconds.

    The nodes may use their store only to renew a session, as Patroni does every 10 s. So a store's fault waits for as
    long as it is meant to last, within the nemesis's limit for any injection. With `until`, that length is not known.
    """
    spec = fault.explicit
    may_be_sparse = "stores" in fault.detail and not spec.until
    return max(usual_s, spec.for_ns / 1e9) if may_be_sparse else usual_s


class FaultInjector(Protocol):
    kind: str

    async def prepare(self, planned: PlannedFault) -> Fault:
        """Choose the targets of the planned fault, without changing anything. Raises Skipped."""

    async def apply(self, fault: Fault) -> str:
        """Inject the fault and return a description of its observed effect.

        Raises Skipped if no effect was observed. `undo` is called later in either case.
        """

    async def undo(self, fault: Fault) -> None:
        """Revert the fault. Idempotent. Raises PlaceError."""

    async def confirm(self, fault: Fault) -> str: ...


@runtime_checkable
class SupportsLateEvidence(Protocol):
    """An injector whose `apply` may wait a long time for its fault to show an effect.

    If `patient` is set, other faults start and heal during that wait. They must not be able to disturb this fault.
    """

    patient: bool


@runtime_checkable
class NeedsLookahead(Protocol):
    """An injector that must inspect the cluster `lookahead_ns` before its fault starts."""

    def lookahead_ns(self, planned: PlannedFault) -> int: ...

    async def look_ahead(self, planned: PlannedFault) -> None:
        """Inspect the cluster without changing it. If that fails, `prepare` should skip the fault."""


@runtime_checkable
class SupportsClientTimeout(Protocol):
    """An injector whose fault can last until the affected client times out (`until: timeout` in a scenario)."""

    async def client_timeout(self, fault: Fault) -> None:
        """Wait until the client has stopped waiting for the affected message."""
