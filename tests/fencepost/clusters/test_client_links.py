"""Link faults whose `cuts` name a client, in Docker: they reach that client and no other."""

from __future__ import annotations

import asyncio
import contextlib
import time

import pytest

from cluster import places, systems
from cluster.libraries import client_network
from cluster.places.base import Link
from cluster.systems.base import NodeUnreachable
from fencepost import scenario as scenarios
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.service_under_test import Service
from fencepost.scenario import container_fields, fault_plan
from nemesis.faults.clocks import EXACT
from nemesis.faults.registry import built_in
from nemesis.injector import Skipped
from tests import ssh_hosts
from tests.docker_engine import engine
from tests.fencepost.clusters import team
from tests.patience import eventually

pytestmark = [
    *(pytest.mark.slow, pytest.mark.containers, pytest.mark.timeout(900), pytest.mark.usefixtures("long_budgets"))
]

DELAY_S = 1.0
FAULTS = {
    "delay": f"delay: {DELAY_S}s",
    "partition": "",
    "flapping": "down: 60s",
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
    places.prepare("docker", print, system=system, deployment=container_fields.for_scenario(scenario))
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
        took_s = []

        async def traffic():
            while True:
                with contextlib.suppress(AssertionError, NodeUnreachable):
                    took_s.append(await grant_s(service, 0))
                await asyncio.sleep(0.001)

        task = asyncio.create_task(traffic())
        try:
            for name, (injector, planned) in faults.items():
                took_s.clear()
                await eventually(lambda: len(took_s) > 1, f"grants before {name}")
                fault = await injector.prepare(planned)
                print(name, await injector.apply(fault))  # raises Skipped without evidence
                took_s.clear()
                for _ in range(20):
                    await grant_s(service, 1)
                if name in ("partition", "flapping", "stall", "large-packets"):
                    assert len(took_s) <= 1, name  # one reply may have been on its way
                elif name in ("delay", "throttle"):
                    await eventually(lambda: len(took_s) > 1, f"grants during {name}")
                    assert took_s[1] >= DELAY_S, name
                await injector.undo(fault)
                assert ", but " not in await injector.confirm(fault)
        finally:
            task.cancel()
            await asyncio.wait({task})


async def test_a_fault_reaches_a_client_at_an_address_that_it_discovered(tmp_path):
    engine()
    fields = f"library: redis-sentinel\nplace: docker\nnodes: 3\nversion: {{server: {ssh_hosts.image(servers=False)}}}"
    async with started(tmp_path, fields, ["partition"]) as (service, faults):
        await grant_s(service, 0)
        injector, planned = faults["partition"]
        await injector.apply(await injector.prepare(planned))
        await grant_s(service, 1)
        assert (await (await service.connect("n1", 0)).acquire("cut off", 1000, 0)).type == "info"


async def test_a_fault_is_skipped_for_a_client_that_bypasses_its_proxies(tmp_path, monkeypatch):
    engine()
    monkeypatch.setattr(client_network, "unsupported", lambda: "this machine has no namespaces")
    fields = f"library: redis-sentinel\nplace: docker\nnodes: 3\nversion: {{server: {ssh_hosts.image(servers=False)}}}"
    async with started(tmp_path, fields, ["delay", "partition", "reset"]) as (service, faults):
        assert not await service.place.ways_around([Link("client-0", "n1")])
        await grant_s(service, 0)
        for injector, planned in faults.values():
            fault = await injector.prepare(planned)
            with pytest.raises(Skipped, match="bypass the proxies of client-0->n1"):
                await injector.apply(fault)
            await injector.undo(fault)
