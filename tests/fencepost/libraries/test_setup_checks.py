"""`try` shows a cluster's leader, and fails if a probe does not work."""

import shutil
from pathlib import Path

import pytest

from cluster.places.base import ProcessState
from cluster.places.docker.compose import replica_probe
from cluster.places.docker.compose.leader_probe import LeaderTracker
from cluster.places.docker.compose.probe_runner import ProbeRunner
from cluster.systems.server import Tcp
from cluster.venvs import InstallError
from fencepost.campaigns.libraries import setup_checks
from fencepost.campaigns.libraries.adapter_checks import CheckStatus
from fencepost.scenario import adapters
from tests.fencepost.clusters import team as teams
from tests.fencepost.clusters.own_adapter import SERVICES, adapter, load, team  # noqa: F401
from tests.wheels import wheel

MISSING = 127, b"no-such-program: not found"
STATE = 0, b'{"position": 17, "digest": "ab"}'


class Containers:
    """A place whose probes get these exit codes and outputs from its nodes."""

    nodes = SERVICES

    def __init__(self, deployment, answers):
        async def execute(node, _):
            return answers[SERVICES.index(node)]

        self._leader = deployment.leader and LeaderTracker(deployment.leader, Tcp(), execute)
        self._replica = deployment.replica and ProbeRunner(deployment.replica, Tcp(), execute)

    async def state(self, node):
        return ProcessState.RUNNING

    async def probe_leader(self, node, timeout):
        return await self._leader.status(node, None, timeout)

    def leader_probe_problem(self):
        return self._leader.problem()

    def replica_probe(self):
        async def read(node, timeout):
            return replica_probe.state_of(await self._replica.ask(node, None, timeout))

        return self._replica and read


@pytest.mark.parametrize(
    ("probe", "answers", "mark", "named"),
    [
        ("leader", [(1, b""), (0, b""), (1, b"")], CheckStatus.FINE, ["lock-b"]),
        ("leader", [MISSING] * 3, CheckStatus.WRONG, [*SERVICES, "no-such-program"]),
        ("leader", [(0, b""), (1, b""), (0, b"")], CheckStatus.WRONG, ["Lock-a", "lock-c"]),
        ("replica", [STATE] * 3, CheckStatus.FINE, [*SERVICES, "17"]),
        ("replica", [STATE, STATE, MISSING], CheckStatus.WRONG, ["lock-c", "no-such-program"]),
        (None, [], CheckStatus.NOTE, ["`server`"]),
    ],
)
async def test_each_probe_is_checked_on_every_node(probe, answers, mark, named, monkeypatch):
    monkeypatch.setattr(setup_checks, "PATIENCE_S", 0)
    scenario = load(f"{probe}: {{command: ask}}" if probe else "")
    *_, last = [one async for one in setup_checks.run(scenario, Containers(scenario.deployment, answers))]
    assert last.mark is mark
    assert [word for word in (*SERVICES, "no-such-program", "17", "`server`") if word in last.found] == named


def test_a_driver_for_another_python_names_the_adapters_setting(tmp_path, monkeypatch):
    monkeypatch.setenv("UV_OFFLINE", "1")
    adapter('server = "redis"', f"packages = [{str(wheel(tmp_path, 'driver', '1', '', python='>=3.99'))!r}]")
    with pytest.raises(InstallError, match=r'python = ">=3\.99"'):
        adapters.environment(load(), print)


@pytest.mark.containers
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_try_fails_on_a_probe_that_the_containers_cannot_run(tmp_path):
    shutil.copy(adapters.SHIPPED / "redis_py.py", "shipped.py")
    shutil.copy(adapters.SHIPPED / "_access.py", ".")
    image = {"name": teams.redis_image(), "command": ["--protected-mode", "no", "--save", ""]}
    fields = f"image = {image!r}; leader = {{'command': ['no-such-program']}}"
    Path("own.py").write_text(f"from shipped import RedisPy\n\nclass Own(RedisPy):\n    {fields}\n")
    code, output = teams.fencepost(tmp_path, "try", "own")
    (failed,) = (line for line in output.splitlines() if line.startswith("failed"))
    assert (code, "no-such-program" in failed) == (1, True)
