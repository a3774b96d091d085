"""An adapter with a Compose project, and scenarios for it, which are only read."""

from pathlib import Path

import pytest
import yaml

from cluster.places.docker.compose import compose_cli
from fencepost import scenario as scenarios
from tests.fencepost.clusters.team import WORKLOAD

SERVICES = ("Lock-a", "lock-b", "lock-c")
PROJECT = {"services": {name: {"image": "lock", "expose": [8080]} for name in SERVICES} | {"front": {"image": "nginx"}}}
PYTHON = "class Own:\n    {}\n    def acquire(self, key, lease_s, wait_s): ...\n    def release(self, lock): ...\n"


@pytest.fixture(autouse=True)
def team(tmp_path, monkeypatch):
    """Compose itself takes a second to start, and these projects need no merging or interpolation."""
    monkeypatch.setattr(compose_cli, "resolve", lambda files, *_: yaml.safe_load(Path(files[0]).read_text()))
    monkeypatch.chdir(tmp_path)
    Path("deploy").mkdir()
    Path("deploy/compose.yaml").write_text(yaml.safe_dump(PROJECT))
    adapter('compose = "deploy/compose.yaml"')


def adapter(*attributes):
    Path("own.py").write_text(PYTHON.format("; ".join(attributes) or "pass"))


def load(fields="", library="own"):
    Path("s.yaml").write_text(f"library: {library}\ntime_limit: 60s\n{WORKLOAD}{fields}\n")
    loaded = scenarios.load(Path("s.yaml"))
    Path("dumped.yaml").write_text(scenarios.dump(loaded))
    assert scenarios.load(Path("dumped.yaml")) == loaded
    return loaded
