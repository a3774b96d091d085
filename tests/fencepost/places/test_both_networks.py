"""Scenarios end alike on the two networks of the place `local`.

The networks differ only in their links. `test_shipped_scenarios` simulates the scenarios that are not here.
"""

import json

import pytest

from cluster.places.networks import privileges
from cluster.places.networks.selection import NAMES
from tests.fencepost.started import finish, start
from tests.needed import needs

pytestmark = [pytest.mark.live, pytest.mark.slow, needs(privileges.unsupported())]

SCENARIOS = (
    "mutex-partitions",
    "asymmetric-links",
    "lossy-links",
    "corrupt-links",
    "duplicated-messages",
    "ghosts",
    "every-node-grants",
)


def run_of(name, network, folder):
    _, stdout, _ = finish(start("suite", name, "--network", network, "--json", cwd=folder), 300)
    (run,) = json.loads(stdout)["runs"]
    return run


@pytest.mark.parametrize("network", NAMES)
@pytest.mark.parametrize("name", SCENARIOS)
def test_a_scenario_ends_as_it_expects(name, network, tmp_path):
    run = run_of(name, network, tmp_path)
    assert run["status"] == "passed", run


def test_an_ensemble_is_refused_behind_proxies(tmp_path):
    assert "need addresses of their own" in run_of("semaphore", "proxies", tmp_path)["message"]
