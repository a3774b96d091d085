"""Deletes the data directories of a run that has just ended. An empty PostgreSQL database alone takes 39 MB.

No verdict, report or replay reads them, so they are worth keeping only for someone who investigates a failure of
the server.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection
from pathlib import Path

from checker.claims.catalog import OF_NODES, OF_ONE_CALL
from checker.faults.traits import traits
from cluster.registry import is_own
from fencepost.scenario import Scenario


def may_explain(scenario: Scenario, violated: Collection[str]) -> bool:
    """Return whether the servers may be at fault for these violations.

    A stock server under a library is not, unless it crashed or a fault hit it.
    """
    if scenario.library is None or not set(OF_NODES).isdisjoint(violated):
        return True
    is_under_test = scenario.deployment is not None or is_own(scenario.system) or "/" in (scenario.server_version or "")
    was_hit = any(traits(fault.fault).group != "clients" for fault in scenario.nemesis)
    return (is_under_test or was_hit) and not set(OF_ONE_CALL).issuperset(violated)


def discard_in_store(store: Path) -> None:
    """Delete the data of all runs of a store, and of their cases and clusters."""
    for runs in ("*/*", "*/*/in-namespaces", "*/*/cases/*", "*/*/clusters/*"):
        for run in store.glob(runs):
            discard(run)


def discard(run: Path) -> None:
    """Delete the data of the nodes of the run directory `run`, which must have stopped. Their logs stay."""
    for data in (*run.glob("nodes/*/data"), *run.glob("services/*/data")):
        if not os.path.ismount(data):  # a faulty disk that is still mounted is left to `fencepost heal`
            shutil.rmtree(data, ignore_errors=True)
