"""Cluster cases force a real failover of shipped servers, and lose what was not replicated."""

import json

import pytest

from cluster import systems
from cluster.places.networks import privileges
from cluster.systems.server import missing
from fencepost.scenario.adapters import SHIPPED
from tests.fencepost.typed import fencepost
from tests.needed import needs

pytestmark = [pytest.mark.live, pytest.mark.slow, pytest.mark.timeout(900), needs(privileges.unsupported())]


def run_case(folder, adapter, case):
    done = fencepost("test", adapter, "-k", case, "--json", "--quiet", cwd=folder)
    result = json.loads(done.stdout)
    return done.returncode, result, next(one for one in result["cases"] if one["name"].startswith(case))


@needs(missing(systems.create("mongodb")))
@pytest.mark.parametrize(("concern", "code", "state"), [("1", 1, "broken"), ('"majority"', 0, "held")])
def test_a_mongodb_grant_needs_a_majority(tmp_path, concern, code, state):
    (tmp_path / "lease.py").write_text((SHIPPED / "mongodb.py").read_text().replace('w="majority"', f"w={concern}"))
    (tmp_path / "_access.py").write_text((SHIPPED / "_access.py").read_text())
    exit_code, _, case = run_case(tmp_path, "lease", "cluster.split")
    assert (exit_code, case["guarantees"]["mutual-exclusion"]) == (code, state)


@needs(missing(systems.create("redis-cluster")))
def test_redis_cluster_loses_a_lock_that_its_replica_missed(tmp_path):
    code, _, case = run_case(tmp_path, "redis-cluster", "cluster.lagging")
    assert (code, case["guarantees"]["mutual-exclusion"]) == (0, "not promised")
