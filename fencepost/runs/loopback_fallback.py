"""Retries a run on loopback, for system modules that assume that their nodes run there.

The first release ran every local node on loopback. A module may rely on that without declaring it: Redis's protected
mode admits only loopback clients, and a server may bind 127.0.0.1 or use a database there. Other modules rely on
network namespaces, also without declaring it. So a run that serves no client in namespaces is repeated once on
loopback.
"""

from __future__ import annotations

from cluster import registry, systems
from cluster.places.networks import privileges
from cluster.places.networks.selection import PROXIES
from cluster.systems.server import Server
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario, ScenarioError, override

NOTICE = "no client was served in namespaces; retrying on loopback (set `network: proxies` to start there)"


def retry_of(outcome: Outcome) -> Scenario | None:
    """Return the scenario changed to run on loopback, if the run should be retried that way; otherwise None.

    A run is retried only if it tested a user's own system module in network namespaces, and no operation succeeded.
    """
    scenario, results = outcome.scenario, outcome.results
    if scenario.place != "local" or scenario.network is not None or not registry.is_own(scenario.system):
        return None
    served = outcome.folder.history.exists() if results is None else results.operations.get("ok", 0) > 0
    if served or outcome.signal is not None or privileges.unsupported() is not None:
        return None
    if scenario.library is not None or isinstance(systems.create(scenario.system, scenario.mutant), Server):
        return None  # both were released together with namespaces
    try:
        return override(scenario, network=PROXIES)
    except ScenarioError:
        return None
