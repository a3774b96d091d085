"""Link faults whose `cuts` name a client, in Docker: they reach that client and no other."""

from __future__ import annotations

import asyncio
import contextlib
import time

import pytest
from fencepost.runs.service_under_test import Service

from cluster import places, systems
from cluster.places.base import Link
from fencepost import scenario as scenarios
from fencepost.run_folder import RunFolder
from fencepost.scenario import deployments, fault_plan
from nemesis.faults.clocks import EXACT
from nemesis.faults.registry import built_in
from nemesis.injector import Skipped
from tests import ssh_hosts
from tests.docker_engine import engine
from tests.fencepost.clusters import team

pytestmark = [
    *(pytest.mark.slow, pytest.mark.containers, pytest.mark.timeout(900), pytest.mark.usefixtures("long_budgets"))
]

DELAY_S = 1.0
FAULTS = {
    "delay": f"delay: {DELAY_S}s",
    "partition": "",
    "flapping": "down: 5s",
    "stall": "",
    "reset": "",
    "throttle": "rate: 100B/s",
    "large-packets": "largest: 64",
    "loss": "share: 0.9",
}


@contextlib.asynccontextmanager
async def started(folder, fields, faults):
    """Yield a running service, and an injector with its prepared fault for each of `faults`."""
    entries = [f"- {{fault: {name}, cuts: [[client-0, n1]], at: 1s, for: 1s, {FAULTS[name]}}}" for name in faults]
    (folder / "s.yaml").write_text("\n".join([fields, "time_limit: 60s", team.WORKLOAD, "nemesis:", *entries]))
    scenario = scenarios.load(folder / "s.yaml")
    system = systems.create(scenario.system, version=scenario.server_version)
    places.prepare("docker", print, system=system, deployment=deployments.of(scenario))
    service = Service(scenario, RunFolder(folder))
    try:
        await service.start()
        injectors = {injector.kind: injector for injector in built_in(service.place, EXACT)}
        yield service, {one.spec.fault: (injectors[one.spec.fault], one) for one in fault_plan.plan(scenario)}
    finally:
        assert await service.close() == []


async def grant_s(service, thread):
    client, began = await service.connect("n1", thread), time.monotonic()
    assert (await client.acquire(f"k{began}" + "." * 100, 1000, 0)).type == "ok"
    return time.monotonic() - began


@pytest.mark.parametrize("kind", ["shipped", "image"])
async def test_each_link_fault_affects_only_the_named_client(tmp_path, kind):
    engine()
    if kind == "image":  # `tcp` has no probe of its own
        server = (
            f"system: tcp\nimage: {{name: {team.redis_image()}, command: --protected-mode no --save '', port: 6379}}"
        )
    else:
        server = f"place: docker\nversion: {{server: {ssh_hosts.image(servers=False)}}}"
    async with started(tmp_path, f"library: redis-py\n{server}", FAULTS) as (service, faults):
        for name, (injector, planned) in faults.items():
            await grant_s(service, 0)
            fault = await injector.prepare(planned)
            applying = asyncio.create_task(injector.apply(fault))
            while not applying.done():  # some evidence needs traffic
                affected = asyncio.create_task(grant_s(service, 0))
                await asyncio.wait({applying, affected}, return_when=asyncio.FIRST_COMPLETED)
            print(name, await applying)
            if name in ("delay", "partition", "flapping"):
                await asyncio.wait({affected}, timeout=DELAY_S * (name == "delay") * 2)
                affected = asyncio.create_task(grant_s(service, 0)) if affected.done() else affected
            await grant_s(service, 1)
            if name not in ("reset", "loss"):
                assert not affected.done(), name
            await injector.undo(fault)
            assert ", but " not in await injector.confirm(fault)
            await asyncio.gather(affected, return_exceptions=True)


async def test_a_fault_is_skipped_for_a_client_that_bypasses_its_proxies(tmp_path):
    engine()
    fields = f"library: redis-sentinel\nplace: docker\nnodes: 3\nversion: {{server: {ssh_hosts.image(servers=False)}}}"
    async with started(tmp_path, fields, ["delay", "partition", "reset"]) as (service, faults):
        assert not await service.place.ways_around([Link("client-0", "n1")])
        await grant_s(service, 0)
        for injector, planned in faults.values():
            fault = await injector.prepare(planned)
            with pytest.raises(Skipped, match="bypass the proxies of client-0->n1"):
                await injector.apply(fault)
            await injector.undo(fault)
