"""The workload `holder-queries`: some clients acquire and release locks, while the others inspect them on every node.

Two in three clients only inspect. Their answers must be consistent with the holders' operations, which catches stale
reads from a deposed leader or from a node that lags behind the commit index.
"""

from __future__ import annotations

from dataclasses import dataclass

from checker.history import Event
from workloads.behaviours.mutex import Mutex
from workloads.generators.client_state_machine import Agenda, Step
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

HOLDERS_EVERY = 3


@dataclass(frozen=True, slots=True)
class HolderQueries:
    """The behaviour of one `holder-queries` client. Threads 0, 3, 6, ... acquire locks; the others inspect them."""

    spec: WorkloadSpec
    thread: int

    def begin(self, seed: Seed, turn: int) -> Agenda:
        if self.thread % HOLDERS_EVERY == 0:
            return Mutex(self.spec).begin(seed, turn)
        return (Step("inspect", self.spec.key_name(seed.split("key").between(1, self.spec.keys))),)

    def react(self, seed: Seed, agenda: Agenda, event: Event) -> Agenda:
        return Mutex(self.spec).react(seed, agenda, event) if event.f != "inspect" else agenda[1:]
