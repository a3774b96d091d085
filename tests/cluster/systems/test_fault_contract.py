"""The contract of every shipped server, at `local` and `docker`: each fault takes effect and heals, and a client is
granted locks before and after.

Faults hit all nodes, so their effect shows in the client as well as in the injector's own evidence.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import Callable
from typing import NamedTuple

import pytest
import yaml

from cluster import places, systems
from cluster.places import node_names
from cluster.places.base import Capability
from cluster.places.networks import privileges
from cluster.places.ssh.place import SshPlace
from cluster.readiness import await_ready
from cluster.systems.base import NodeUnreachable, client_nodes, packages
from cluster.systems.server import missing
from fencepost import scenario as scenarios
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.service_under_test import Service
from fencepost.scenario import fault_plan
from nemesis.faults.clocks import EXACT
from nemesis.faults.registry import built_in
from tests import ssh_hosts
from tests.cluster.systems import server_clocks
from tests.cluster.systems.serving_checks import check_logs, check_service
from tests.docker_engine import engine
from tests.needed import needs
from tests.patience import PATIENCE_S


class Case(NamedTuple):
    library: str
    clock: Callable
    #: A grant needs traffic between nodes.
    needs_peers: bool = False
    jump_s: int = 3600


CASES = {
    "redis": Case("redis-py", server_clocks.redis),
    "redis-independent": Case("pottery", server_clocks.redis),
    "redis-sentinel": Case("redis-sentinel", server_clocks.redis),
    "redis-cluster": Case("redis-cluster", server_clocks.redis),
    "valkey": Case("valkey", server_clocks.redis),
    "etcd": Case("etcd-lock", server_clocks.http, needs_peers=True),
    "zookeeper": Case("kazoo", server_clocks.zookeeper, needs_peers=True),
    "postgresql": Case("postgresql-advisory", server_clocks.postgresql),
    "postgresql-pgbouncer": Case("postgresql-advisory:Pooled", server_clocks.postgresql, needs_peers=True),
    "mariadb": Case("mariadb-get-lock", server_clocks.mariadb),
    "mysql": Case("mysql-get-lock", server_clocks.mariadb),
    "nats": Case("nats-kv", server_clocks.nats, needs_peers=True),
    "consul": Case("consul", server_clocks.http, needs_peers=True),
    # Its timers follow the wall clock, so replication can stall for as long as the jump back that heals the fault.
    "mongodb": Case("mongodb", server_clocks.mongodb, needs_peers=True, jump_s=20),
    "s3": Case("s3", server_clocks.http),
    "kubernetes": Case("kubernetes", server_clocks.http, needs_peers=True),
}
FROM_DEBIAN = [name for name in CASES if packages(systems.create(name))]
PLACES = ("local", "docker")
FAULTS = ("partition", "kill", "pause", "clock", "delay")
SAMPLE = {("etcd", "local")}
DELAY_S = 0.1


def faults(system):
    """Return the scenario entry for each of FAULTS. A single server has links to its clients only."""
    nodes = node_names(systems.default_nodes(system))
    links = [list(link) for link in itertools.permutations(nodes, 2)]
    return {
        "delay": {"fault": "delay", "delay": f"{DELAY_S}s", "cuts": links or [["client-0", "n1"]]},
        "partition": {"fault": "partition", "cuts": links} if links else {"fault": "client-partition", "target": "all"},
        "kill": {"fault": "kill", "target": "all"},
        "pause": {"fault": "pause", "target": "all"},
        "clock": {"fault": "clock", "clock": "wall", "jump": f"+{CASES[system].jump_s}s", "target": "all"},
    }


def cells():
    for system, place in itertools.product(CASES, PLACES):
        marks = [pytest.mark.timeout(1200), *[pytest.mark.slow] * ((system, place) not in SAMPLE)]
        if place == "docker":
            # Most of the images take minutes to build.
            marks += [pytest.mark.containers, pytest.mark.release if system == "redis" else pytest.mark.exhaustive]
        else:
            marks.append(pytest.mark.release)
            marks.append(needs(missing(systems.create(system)) if privileges.held() else "needs root for namespaces"))
        yield pytest.param(system, place, marks=marks, id=f"{system}-{place}")


class Observer:
    def __init__(self, service, case):
        self.service, self.place, self.case = service, service.place, case
        self._keys = (f"k{number}" for number in itertools.count())

    async def grant_s(self):
        """Return how long it took to acquire a new lock; None if that failed."""
        try:
            client = await self.service.connect(client_nodes(self.place.system, self.place.nodes)[0], 0)
        except NodeUnreachable:
            return None
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(client.close)
            key, started = next(self._keys), time.monotonic()
            outcome = await client.acquire(key, 10_000, 0)
            if outcome.type != "ok":
                return None
            took_s = time.monotonic() - started
            await client.release(key, outcome.value["grant"])
            return took_s

    async def granted(self):
        readiness = await await_ready(self.place, self.place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        async with asyncio.timeout(PATIENCE_S):
            while (took_s := await self.grant_s()) is None:
                await asyncio.sleep(0.2)
        return took_s

    async def jumps_ahead(self):
        async with asyncio.timeout(PATIENCE_S):
            while True:
                with contextlib.suppress(NodeUnreachable):
                    return round((await self.case.clock(self.place.address("n1")) - time.time()) / self.case.jump_s)
                await asyncio.sleep(0.2)

    async def assert_effect(self, name):
        on_the_path = self.case.needs_peers or len(self.place.nodes) == 1
        if name == "clock":
            assert await self.jumps_ahead() == 1
        elif name == "delay":
            assert await self.granted() >= (DELAY_S if on_the_path else 0)
        elif name != "partition" or on_the_path:
            assert await self.grant_s() is None, f"a lock was granted during the {name}"


@pytest.mark.live
@pytest.mark.usefixtures("long_budgets")
@pytest.mark.parametrize(("system", "place"), list(cells()))
async def test_each_fault_takes_effect_and_heals(system, place, tmp_path):
    entries = faults(system)
    fields = {
        "library": CASES[system].library,
        "place": place,
        "time_limit": "60s",
        "workload": {
            "kind": "mutex",
            "clients": 1,
            "keepers": 0,
            "keys": 1,
            "rate": "1/s",
            "lease": "10s",
            "hold": "1ms..2ms",
            "timeout": "4s",
        },
        "nemesis": [entry | {"at": f"{at}s", "for": "1s"} for at, entry in enumerate(entries.values(), start=1)],
    }
    if place == "docker":
        engine()
        if packages(systems.create(system)):  # one image for all, because each takes a minute to build
            fields["version"] = {"server": ssh_hosts.image(servers=not system.startswith("redis"))}
    (tmp_path / "s.yaml").write_text(yaml.safe_dump(fields))
    scenario = scenarios.load(tmp_path / "s.yaml")
    places.prepare(place, print, system=systems.create(system, version=scenario.server_version))
    folder = tmp_path / "my store"  # servers' scripts and configuration files must quote their paths
    folder.mkdir()
    service = Service(scenario, RunFolder(folder))
    try:
        await service.start()
        if system in FROM_DEBIAN and (place == "local" or system == "redis"):
            await check_service(service.place, tmp_path)
        observer = Observer(service, CASES[system])
        injectors = {injector.kind: injector for injector in built_in(service.place, EXACT)}
        await observer.granted()
        for name, planned in zip(entries, fault_plan.plan(scenario), strict=True):
            injector = injectors[planned.spec.fault]
            fault = await injector.prepare(planned)
            print(name, await injector.apply(fault))  # raises Skipped without evidence
            await observer.assert_effect(name)
            await injector.undo(fault)
            assert ", but " not in await injector.confirm(fault)
            await observer.granted()
        assert await observer.jumps_ahead() == 0
    finally:
        assert await service.close() == []
    if place == "local":
        check_logs(service.place, folder)


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.exhaustive  # their image takes minutes to build
@pytest.mark.parametrize("system", FROM_DEBIAN)
async def test_a_server_serves_over_ssh(system, tmp_path):
    nodes = node_names(systems.default_nodes(system))
    with ssh_hosts.lab(tmp_path / "lab", len(nodes), servers=system != "redis") as lab:
        place = SshPlace(systems.create(system), nodes, tmp_path / "run", hosts=lab.hosts)
        place.equip([Capability.CUT_LINKS])
        await place.start()
        try:
            await check_service(place, tmp_path)
        finally:
            await place.close()
        assert lab.all_left() == []


def test_every_shipped_server_is_covered():
    assert set(CASES) == set(systems.names()) - {"lockd", "files"}
