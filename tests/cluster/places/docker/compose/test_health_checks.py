"""Which health checks the run takes over from the engine, and how long it repeats them."""

import asyncio

import pytest

from cluster.errors import PlaceError
from cluster.places.docker.compose import health_checks


@pytest.mark.parametrize(
    ("check", "awaited", "command"),
    [
        ({"test": ["CMD", "probe", "-q"]}, False, ["probe", "-q"]),
        ({"test": ["CMD-SHELL", "probe $$HOST"]}, False, ["/bin/sh", "-c", "probe $HOST"]),
        ({"test": "probe || exit 1"}, False, ["/bin/sh", "-c", "probe || exit 1"]),
        ({"test": ["CMD", "probe"]}, True, None),
        ({"test": ["CMD", "probe"], "disable": True}, False, None),
        ({"test": ["NONE"]}, False, None),
        ({"interval": "1s"}, False, None),  # the image has the command
    ],
)
async def test_a_check_that_compose_does_not_wait_for_runs_until_it_first_passes(check, awaited, command, monkeypatch):
    monkeypatch.setattr(health_checks, "PAUSE_S", 0)
    needs = {"db": {"condition": "service_healthy" if awaited else "service_started"}}
    services = {"db": {"healthcheck": check}, "app": {"depends_on": needs}}
    checks, seen, answers = health_checks.HealthChecks(), [], [None, (1, b"no leader"), (0, b"")]

    async def execute(words):
        seen.append((words, checks.problem("db")))
        if (answer := answers.pop(0)) is None:
            raise PlaceError("the container is not running")
        return answer

    checks.take_over({"services": services}, services)
    checks.start("db", execute)
    for _ in range(50):
        await asyncio.sleep(0)
    assert checks.problem("db") is None
    if command is None:
        assert (services["db"]["healthcheck"], seen) == (check, [])
    else:
        assert services["db"]["healthcheck"] == {"disable": True}
        assert [(words, bool(problem)) for words, problem in seen] == [(command, True)] * 3
        assert "no leader" in seen[-1][1]
