"""Says which faults of the nodes' store a search still owes, and where its disk faults can go."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property

from checker.chance_counts import (
    ANY,
    ONE_HOLDER,
    STORE_CRASH,
    STORE_OUTAGE,
    STORE_POWER,
    Chances,
    FaultCounts,
    of_exclusion,
    total,
)
from checker.promise_list import row_of, store_survivals_of
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.periods.periods import is_on_disk
from nemesis import kinds
from nemesis.walk import handovers

#: The faults without which a search has no verdict, each with the move that makes it.
REQUIRED = {STORE_OUTAGE: "cut-store", STORE_CRASH: "crash-store", STORE_POWER: "power-off-store"}


class StoreFaults:
    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self.members = [member for store in plan.base.stores() for member in store.services]
        self._chances: dict[str, FaultCounts] = {}

    @cached_property
    def _with_data(self) -> set[str]:
        from cluster.places.docker.compose import node_disks  # the Docker SDK is slow to import

        assert self._plan.base.deployment is not None
        return set(node_disks.with_data(self._plan.base.deployment, self._plan.base.system))

    def aimable(self, named: Sequence[str], steps: str) -> list[str]:
        """Return those of the kinds that a walk can inject. Handovers aim at the store's disks, others at a node's."""
        targets = self.members if steps in handovers.DECKS else self._plan.nodes
        if not (self.members and any(map(is_on_disk, named))) or self._with_data.intersection(targets):
            return list(named)
        return [kind for kind in named if not is_on_disk(kind)]

    def add(self, chances: Chances) -> None:
        self._chances = total([self._chances, chances])

    def owed(self, usable: Sequence[str], avoided: Collection[str] = ()) -> list[str]:
        """Return the promised faults that are possible, but have yet to be tested. `avoided` moves show known bugs."""
        if not self.members:
            return []
        promised = {promise.row for promise in store_survivals_of(self._plan.subject.promises)}
        possible = set(self.aimable(usable, kinds.STORES))
        due = (
            fault for fault, move in REQUIRED.items() if move not in avoided and handovers.kinds_of(move) <= possible
        )
        return [fault for fault in due if row_of(fault) in promised and not self._is_tested(fault)]

    def _is_tested(self, fault: str) -> bool:
        """Return whether a rival has asked for a lock that was held across the fault, if second holders are checked."""
        chances = self._chances
        if fault not in chances:
            return False
        return ONE_HOLDER not in chances[ANY].guarantees or of_exclusion(chances, fault).calls > 0
