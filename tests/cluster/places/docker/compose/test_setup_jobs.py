"""Clients start when a project's one-shot jobs have ended."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest
import yaml

from cluster.errors import PlaceError
from cluster.places.base import ProcessState
from cluster.places.docker.compose import setup_jobs
from tests.fencepost.clusters import team
from tests.patience import PATIENCE_S


def job(polls, code=0):
    """Return a container that exits after it was seen running `polls` times."""
    states = iter([ProcessState.RUNNING] * polls)
    return AsyncMock(
        state=AsyncMock(side_effect=lambda: next(states, ProcessState.DEAD)),
        exit_code=AsyncMock(return_value=code),
        account=AsyncMock(return_value="its log"),
    )


@pytest.mark.parametrize(("budget_s", "running"), [(PATIENCE_S, []), (0, ["slow"])])
async def test_jobs_are_awaited_within_a_budget(budget_s, running):
    assert await setup_jobs.wait({"quick": job(0), "slow": job(3)}, budget_s) == running


async def test_a_failed_job_is_reported_with_its_log():
    with pytest.raises(PlaceError, match="its log"):
        await setup_jobs.wait({"slow": job(1000), "failing": job(1, code=3)}, PATIENCE_S)


@pytest.mark.parametrize(
    ("service", "ends"),
    [
        ({"command": "sh -c 'sleep 5; create'"}, True),
        ({"command": "sh -c 'while true; do create && break; sleep 1; done'"}, True),
        ({"command": ["sleep", "infinity"]}, False),
        ({"entrypoint": "tail -f /dev/null"}, False),
        ({"stdin_open": True}, False),
    ],
)
def test_a_toolbox_is_not_awaited(service, ends):
    assert setup_jobs.ends(service) == ends


@pytest.mark.containers
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_job_that_no_service_waits_for_ends_before_the_run(tmp_path):
    image = team.redis_image()
    waits = ["redis-cli", "--no-raw", "-h", "store", "blpop", "nothing", "15"]
    services = {
        "store": {"image": image, "command": ["--protected-mode", "no", "--save", ""]},
        "setup": {"image": image, "entrypoint": waits, "depends_on": ["store"], "restart": "on-failure"},
    }
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    (tmp_path / "s.yaml").write_text(f"library: redis-py\ncompose: compose.yaml\ntime_limit: 3s\n{team.WORKLOAD}")
    team.fencepost(tmp_path, "run", "s.yaml")
    assert (tmp_path / "store/latest/history.jsonl").exists()
    # Without the wait, the job would have been removed before it printed its reply.
    assert "(nil)" in (tmp_path / "store/latest/services/setup/node.log").read_text()
