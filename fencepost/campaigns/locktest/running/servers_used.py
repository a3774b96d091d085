"""Learns from a test's recorded requests which servers its clients use, for the cases that record none."""

from __future__ import annotations

import checker
from checker.check import granted
from checker.promises import ConnectsTo
from cluster.wire import log
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis import judging
from fencepost.scenario import Scenario

#: A library that picks one of several servers at random picks the assigned one this often in under 0.4% of tests.
CLIENTS_MIN = 8


class ServersUsed:
    """What the cases on several nodes have shown so far."""

    def __init__(self) -> None:
        self._roamed = False
        self._assigned = 0

    def learn(self, scenario: Scenario, folder: RunFolder, history: checker.History | None) -> None:
        if history is not None and scenario.nodes > 1 and not self._roamed and (wire := log.read(folder.wire)):
            clients = scenario.workload.clients
            shown = judging.connects_to(wire, history, clients)
            self._roamed = shown == "any"
            self._assigned += len({one.process % clients for one in granted(history)}) if shown == "assigned" else 0

    @property
    def shown(self) -> ConnectsTo | None:
        """Which servers the clients use; None if the cases have not shown it."""
        return "any" if self._roamed else "assigned" if self._assigned >= CLIENTS_MIN else None
