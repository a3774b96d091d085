"""Unmodified clusters on hosts of their own, run by an ordinary user."""

from __future__ import annotations

import subprocess

import pytest

from cluster import systems
from cluster.systems.server import missing
from tests import ordinary_user
from tests.cluster.places.networks import lost_leader
from tests.needed import needs

pytestmark = [pytest.mark.live, pytest.mark.slow]


@pytest.mark.parametrize(
    ("name", "nodes"),
    [
        pytest.param(name, nodes, marks=needs(missing(systems.create(name))))
        for name, nodes in (("etcd", 3), ("zookeeper", 3), ("redis-sentinel", 5))
    ],
)
def test_a_cluster_forms_loses_its_leader_and_comes_together_again(name: str, nodes: int) -> None:
    with ordinary_user.folder() as folder:
        command = [*ordinary_user.python(), lost_leader.__file__, name, str(nodes), str(folder)]
        done = subprocess.run(command, capture_output=True, text=True, cwd=folder, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    said = [line.partition(": ")[2].partition(",")[0] for line in done.stdout.splitlines()]
    assert said == ["formed", "cut off", "together again"]
