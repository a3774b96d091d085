"""Adapter forms and usage, against real client processes."""

import asyncio
import sys
from pathlib import Path

import psutil
import pytest

from checker.operations import CAMPAIGN_RAISED, RESIGNED, SETUP_MS, STEPPED_DOWN
from cluster.errors import PlaceError
from cluster.libraries import adapter_metadata
from cluster.libraries.clients import LibraryClients
from cluster.libraries.fork_launcher import shared_launcher
from tests.cluster.libraries.connected import HERE, SERVERS, connect, ended
from tests.patience import PATIENCE_S, eventually
from tests.sampling import first_quick


@pytest.fixture
async def start(tmp_path):
    started = []

    async def start(name, module="adapter_forms", *, serial=False):
        started.append(
            LibraryClients(adapter_metadata.find(f"{module}:{name}", [tmp_path, HERE]), Path(sys.executable), tmp_path)
        )
        clients = started[-1]
        clients.serial = serial
        await clients.start(SERVERS)
        return clients, await connect(clients)

    yield start
    for clients in started:
        await clients.close()


@pytest.fixture
def log(tmp_path):
    return (tmp_path / "clients" / "client-0.log").read_text


async def token(client, key, **usage):
    return (await client.using(**usage).acquire(key, 1000, 0)).value["token"]


RENEWS = """
class Lock:
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): return key
    def release(self, lock): ...
    def renew(self, lock, {0}=7): return {0} == int(lock)
"""


@pytest.mark.parametrize(("parameter", "leases_s"), [("lease_s", ("5", "2")), ("tries", ("7", "7"))])
async def test_a_renewal_gets_its_own_lease_or_that_of_its_acquire_if_it_takes_one(
    parameter, leases_s, start, tmp_path
):
    (tmp_path / "renews.py").write_text(RENEWS.format(parameter))
    _, client = await start("Lock", "renews")
    for expected, lease_ms in zip(leases_s, (5000, None), strict=True):
        grant = (await client.acquire(expected, 2000, 0)).value["grant"]
        assert (await client.renew(expected, grant, lease_ms)).type == "ok"


async def test_calls_reach_the_named_thread_child_and_instance(start):
    clients, client = await start("Identifies")
    for field in ("thread", "child", "instance"):
        seen = [await token(client, field, **{field: number}) for number in (0, 1, 2, 0, 1, 2)]
        assert len(set(seen)) == 3
        assert seen[:3] == seen[3:]
    assert all(await asyncio.gather(token(client, "together"), token(await connect(clients), "together", thread=1)))


SLOW_TO_CREATE = """
import time

class Slow:
    server = "redis"
    def __init__(self, server): time.sleep(0.05)
    def acquire(self, key, lease_s, wait_s): return {"free": key, "held": None}[key]
    def release(self, lock): pass
"""


async def test_only_the_call_that_creates_an_instance_reports_that_time(start, tmp_path):
    (tmp_path / "slow_to_create.py").write_text(SLOW_TO_CREATE)
    _, client = await start("Slow", "slow_to_create")
    for number, key in enumerate(("free", "held", "raises"), 1):
        first, second = [await client.using(instance=number).acquire(key, 1000, 0) for _ in range(2)]
        assert first.value[SETUP_MS] >= 50
        assert SETUP_MS not in (second.value or {})


@pytest.mark.live
@pytest.mark.parametrize("name", first_quick(["Sync", "section", "Async", "ReturnsAsync"], 1))
@pytest.mark.parametrize("serial", [False, True])
async def test_context_managers(start, log, name, serial):
    _, client = await start(name, serial=serial)
    assert [(await client.acquire(key, 1000, 0)).error for key in ("busy", "false")] == ["held", "held"]
    for raises, line in ((False, "left k"), (True, "left by CriticalSectionError")):
        grant = (await client.using(reuse=True).acquire("k", 1000, 0)).value["grant"]
        assert line not in log()
        assert (await client.using(raises=raises, keeps=True).release("k", grant)).type == "ok"
        assert (await client.release("k", grant)).error == "unable"
        assert log().count(line) == 1


@pytest.mark.parametrize("name", ["FailsInside", "FailsBeforeRelease"])
async def test_a_raise_step_runs_the_failing_body(start, log, name):
    clients, client = await start(name)
    assert "raise" in clients.adapter.usages()
    for raises in (False, True):
        grant = (await client.acquire("k", 1000, 0)).value["grant"]
        assert (await client.using(raises=raises).release("k", grant)).type == "ok"
        assert log().count("left by ZeroDivisionError") == raises


async def test_a_serial_client_has_one_thread_until_a_call_is_too_long_for_one_read(start):
    clients, client = await start("Sync", serial=True)
    process = clients.process("client-0")
    process.cancel()
    for key, threads in (("k", 1), ("k" * 20_000, 2), ("other", 2)):
        assert (await client.acquire(key, 1000, 0)).type == "ok"
        assert psutil.Process(process.pid).num_threads() == threads


async def test_a_default_socket_timeout_does_not_end_a_forked_client(start, tmp_path):
    source = (HERE / "adapter_forms.py").read_text()
    (tmp_path / "impatient.py").write_text(source + "import socket; socket.setdefaulttimeout(0)")
    async with shared_launcher():
        _, client = await start("Identifies", "impatient")
        assert await token(client, "child") == await token(client, "child")


async def test_reuse_enters_the_previous_lock_object(start):
    _, client = await start("Objects")
    assert await token(client, "k") != await token(client, "k", keeps=True) == await token(client, "k", reuse=True)


COUNTS_OBJECTS = """
import weakref

alive = weakref.WeakSet()

class Lock:
    def __init__(self, key):
        self.key = key
        alive.add(self)
    def acquire(self): return self.key != "refused"
    def release(self): return {"lost": False, "released": True, "count": True}[self.key]

class Base:
    certain = KeyError
    def __init__(self, server): pass
    def token(self, lock): return len(alive)

class Calls(Base):
    def acquire(self, key, lease_s, wait_s): return lock if (lock := Lock(key)).acquire() else None
    def release(self, lock): return lock.release()

class Objects(Base):
    def lock(self, key, lease_s, wait_s): return Lock(key)
"""


@pytest.mark.parametrize("name", ["Calls", "Objects"])
async def test_an_object_without_a_lock_is_kept_only_on_request(start, tmp_path, name):
    (tmp_path / "counts_objects.py").write_text(COUNTS_OBJECTS)
    _, client = await start(name, "counts_objects")
    for key in ("released", "lost", "raises", "refused"):
        if (outcome := await client.acquire(key, 1000, 0)).type == "ok":
            await client.release(key, outcome.value["grant"])
    counted = (await client.acquire("count", 1000, 0)).value
    assert counted["token"] == 1
    await client.using(keeps=True).release("count", counted["grant"])
    assert await token(client, "count") == 2
    assert (await client.release("count", counted["grant"])).type == "ok"


async def test_a_cancelled_call_leaves_its_task_usable(start, log):
    clients, client = await start("Async")
    call = asyncio.create_task(client.acquire("blocks", 1000, 0))
    await eventually(lambda: "entering blocks" in log(), "the call has begun")
    clients.process("client-0").cancel()
    for outcome in (await call, await client.using(cancel_ms=0).acquire("blocks", 1000, 0)):
        assert (outcome.type, outcome.error) == ("info", "gave up")
    assert (await client.acquire("k", 1000, 0)).type == "ok"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("name", "released"), [("Blocking", "info"), ("Resigns", "ok"), ("AsyncElection", "info")])
async def test_elections(start, name, released):
    clients, client = await start(name)
    lost = []
    client.report_losses(lost.append)
    assert (await client.acquire("busy", 1, 0)).error == "gave up"
    assert "LookupError: no such lease" in (await client.acquire("raises", 1000, 60_000)).error
    grant = (await client.acquire("k", 1000, 60_000)).value["grant"]
    assert (await client.lost("k", grant)).error == "held"
    outcome = await client.release("k", grant)
    assert outcome.type == released
    assert outcome.error == STEPPED_DOWN or outcome.value[RESIGNED] is True
    assert len(clients.pids()) == 1
    grant = (await client.acquire("deposed", 1000, 60_000)).value["grant"]
    await eventually(lambda: lost == [grant], "the notice")
    assert (await client.lost("deposed", grant)).type == "ok"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("name", ["Blocking", "Resigns", "AsyncElection"])
async def test_a_leader_outlives_its_campaign_unless_its_own_callback_raised(start, name):
    _, client = await start(name)
    lost = []
    client.report_losses(lost.append)
    grant = (await client.acquire("crashes", 1000, 60_000)).value["grant"]
    async with asyncio.timeout(PATIENCE_S):
        while not (outcome := await client.lost("crashes", grant)).value:
            assert outcome.error == "held"
    assert (await client.release("crashes", grant)).value[CAMPAIGN_RAISED] == "ValueError: not JSON"
    grant = (await client.using(raises=True).acquire("k", 1000, 60_000)).value["grant"]
    await eventually(lambda: lost == [grant], "the notice")


@pytest.mark.live
@pytest.mark.slow
async def test_a_candidate_may_watch_an_abandoned_lease_for_its_whole_duration(start):
    _, client = await start("Blocking")
    assert (await client.acquire("abandoned", 4000, 0)).type == "ok"


@pytest.mark.live
@pytest.mark.slow
async def test_a_candidate_gives_up_before_its_call_times_out(start):
    clients, _ = await start("Blocking")
    client = await clients.connect("client-0", 5)
    assert (await client.acquire("busy", 60_000, 0)).error == "gave up"


async def test_forked_clients_have_their_own_adapter_module_and_end_with_the_launcher(start):
    async with shared_launcher():
        (first, one), (_, other) = await asyncio.gather(start("Identifies"), start("Identifies"))
        processes = [psutil.Process(await token(client, "child")) for client in (one, other)]
        server = processes[0].parent()
        assert processes[1].parent() == server != psutil.Process()
        owner = await token(one, "owner")
        await first.close()
        assert await token(other, "owner") != owner
    await eventually(lambda: all(map(ended, [server, *processes])), "no process is left")


@pytest.mark.live
@pytest.mark.slow
async def test_an_import_that_starts_a_thread_or_fails_is_not_forked(start, tmp_path):
    source = (HERE / "adapter_forms.py").read_text()
    (tmp_path / "threaded.py").write_text(source + "threading.Thread(target=time.sleep, args=(3600,)).start()")
    (tmp_path / "broken.py").write_text(source + "import absent")
    async with shared_launcher():
        _, client = await start("Identifies", "threaded")
        assert psutil.Process(await token(client, "child")).parent() == psutil.Process()
        with pytest.raises(PlaceError, match="No module named 'absent'"):
            await start("Identifies", "broken")
