"""Decides which cluster case runs next: one of each fault before the second of any.

- Faults take turns in the order of `faults.FAULTS`, and a fault's targets in the order of their roles.
- If the leader is unknown, a cluster's next target is the node that it has gone longest without losing. The leader
  moves away from a fault, so a fixed order would keep missing it.
- A shifted clock spoils a cluster for other faults. So those faults stay together, and their later cases come last.
- Faulty disks take a new cluster. So within a turn, the disk faults go first to one that has them or has yet to start.
- While a kill is measuring the first failover, cases that would have to be repeated with its result let others pass.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from fencepost.locktest.clusters.cases import Planned
from fencepost.locktest.clusters.faults import ClusterFault


class CaseQueue:
    def __init__(self, planned: Iterable[Planned], first: Collection[str] = ()) -> None:
        """The cases named in `first` go ahead of all others."""
        self._waiting = list(planned)
        self._first = set(first)
        self._turns: Counter[ClusterFault] = Counter()
        self.running: list[Planned] = []

    def __iter__(self) -> Iterator[Planned]:
        return iter(self._waiting)

    def add(self, planned: Planned) -> None:
        self._waiting.append(planned)

    def hurry(self, planned: Planned) -> None:
        self._first.add(planned.name)

    def put_back(self, planned: Planned, *, keeps_turn: bool) -> None:
        """Queue a case again: ahead of its fault's other cases if it `keeps_turn`, and else behind them."""
        if planned in self.running:
            self.running.remove(planned)
        self._turns[planned.fault] -= keeps_turn
        own = [place for place, one in enumerate(self._waiting) if one.fault is planned.fault]
        self._waiting.insert(min(own, default=0) if keeps_turn else len(self._waiting), planned)

    def drop(self, unwanted: Callable[[Planned], bool]) -> list[Planned]:
        """Remove the waiting cases that are `unwanted`, and return them."""
        dropped = list(filter(unwanted, self._waiting))
        self._waiting = [one for one in self._waiting if one not in dropped]
        return dropped

    def ready(self) -> list[Planned]:
        """Return the cases that could start now. A further pass waits for the result of the one before it."""

        def waits(planned: Planned) -> bool:
            return any(one.fault is planned.fault and one.repeat < planned.repeat for one in self.running)

        return [one for one in self._waiting if not waits(one)]

    def take(
        self, lost: Sequence[str] = (), *, skewed: bool = False, measuring: bool = False, on_disk: bool = False
    ) -> Planned | None:
        """Return the next case for a cluster, and count it as running; None if no case is ready.

        `lost` has the nodes that faults have taken from that cluster, the latest last. `skewed` is whether one of its
        clocks has been shifted. `measuring` is whether the first failover is being measured. `on_disk` is whether it
        suits the disk faults.
        """
        elsewhere = not skewed and any(one.fault.shifts_clock for one in self.running)

        def rank(planned: Planned) -> tuple[bool, bool, int, bool, bool]:
            fault, turn = planned.fault, self._turns[planned.fault]
            turn += fault.outage is not None and fault.outage.call is not None  # one of many like it
            unsized = measuring and fault.deposes and not fault.min_s and not turn
            misplaced = elsewhere if fault.shifts_clock else skewed
            return fault.shifts_clock and turn > 0, unsized, turn, misplaced, fault.on_disk != on_disk

        if not (ready := self.ready()):
            return None
        ready = [one for one in ready if one.name in self._first] or ready
        first = min(ready, key=rank)
        targets = (one for one in ready if (one.fault, one.repeat) == (first.fault, first.repeat))
        latest = {node: place for place, node in enumerate(lost)}
        planned = min(targets, key=lambda one: latest.get(one.target or "", -1))
        self._waiting.remove(planned)
        self._turns[planned.fault] += 1
        self.running.append(planned)
        return planned
