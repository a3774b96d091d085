"""Clients of a library as the testbed sees them, whatever the library does to its process."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import psutil
import pytest

from cluster import venvs
from cluster.libraries import adapter_metadata
from cluster.libraries.clients import LibraryClients
from cluster.libraries.fork_launcher import shared_launcher
from cluster.places.base import ProcessState
from tests.cluster.libraries.connected import HERE, SERVERS, connect, ended
from tests.patience import eventually


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return venvs.prepare([], print, tmp_path_factory.mktemp("cache"))


@pytest.fixture
async def clients(python: Path, tmp_path: Path, request) -> AsyncIterator[LibraryClients]:
    clients = LibraryClients(adapter_metadata.find("misbehaving", [HERE]), python, tmp_path)
    clients.serial = getattr(request, "param", False)
    await clients.start(SERVERS)
    try:
        yield clients
    finally:
        await clients.close()


async def test_an_exception_is_an_unknown_outcome_and_the_process_goes_on(clients: LibraryClients) -> None:
    client = await connect(clients)
    process = clients.process("client-0")
    for key, error in (("refuses", "raised LookupError: somebody else"), ("leaves", "raised SystemExit: 3")):
        outcome = await client.acquire(key, 1000, 0)
        assert (outcome.type, outcome.error) == ("info", error)
        await client.close()
        client = await connect(clients)
    assert (await client.acquire("behaves", 1000, 0)).type == "ok"
    assert clients.process("client-0") is process


async def test_a_client_is_made_with_the_lease_and_the_names_of_all(clients: LibraryClients) -> None:
    outcome = await (await connect(clients)).acquire("tells", 1000, 0)
    assert outcome.error == "raised LookupError: client-0 of ['client-0'], 4.5 s"


async def test_what_the_adapter_calls_certain_is_a_fail(clients: LibraryClients) -> None:
    client = await connect(clients)
    assert (await client.acquire("certainly_fails", 1000, 0)).type == "fail"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("declared", "returned", "released", "bare"),
    [
        ("", None, {"unconfirmed": True}, True),
        ("refused = KeyError", True, None, False),
        ("unpromised = ['answers']", True, {"unconfirmed": True}, True),
    ],
)
async def test_outcomes_say_what_the_adapter_leaves_open(python, tmp_path, declared, returned, released, bare):
    (tmp_path / "vague.py").write_text(f"""
class Vague:
    promises = {{"lease": "session"}}
    {declared}
    def __init__(self, server): pass
    def acquire(self, key, lease_s, wait_s): return 1 / int(key)
    def release(self, lock): return {returned}
""")
    clients = LibraryClients(adapter_metadata.find("vague", [tmp_path]), python, tmp_path)
    await clients.start(SERVERS)
    try:
        client = await connect(clients)
        grant = (await client.acquire("1", 1000, 0)).value["grant"]
        assert (await client.release("1", grant)).value == released
        assert ("declares_none" in (await client.acquire("0", 1000, 0)).value) == bare
    finally:
        await clients.close()


async def test_a_process_that_ends_is_replaced(clients: LibraryClients) -> None:
    client = await connect(clients)
    assert (await client.acquire("crashes", 1000, 0)).type == "info"
    assert client.gone
    assert (await (await connect(clients)).acquire("behaves", 1000, 0)).type == "ok"


async def test_a_call_that_hangs_is_ended_whatever_signals_it_ignores(clients: LibraryClients) -> None:
    client = await connect(clients, timeout=1)
    outcome = await client.acquire("hangs", 1000, 0)
    assert outcome.type == "info"
    assert "no answer within 1 s" in (outcome.error or "")
    assert client.gone
    await client.close()
    assert clients.process("client-0").state() is ProcessState.DEAD


async def test_a_client_that_is_closed_in_a_call_is_gone(clients: LibraryClients) -> None:
    client = await connect(clients)
    call = asyncio.create_task(client.acquire("hangs", 1000, 0))
    await asyncio.sleep(0)
    await client.close()
    assert (await call).type == "info"


async def test_no_call_waits_behind_one_that_was_given_up(clients: LibraryClients) -> None:
    client = await connect(clients)
    call = asyncio.create_task(client.acquire("hangs", 1000, 0))
    await asyncio.sleep(0)
    call.cancel()
    await asyncio.wait({call})
    assert client.gone
    await client.close()
    assert (await (await connect(clients)).acquire("behaves", 1000, 0)).type == "ok"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("clients", [False, True], ids=["routed", "serial"], indirect=True)
async def test_an_interrupt_between_two_calls_loses_neither(clients: LibraryClients, tmp_path: Path) -> None:
    client = await connect(clients)
    assert (await client.acquire("interrupts", 1000, 0)).type == "ok"
    await eventually((tmp_path / "interrupted").exists, "the interrupt")
    assert (await client.acquire("behaves", 1000, 0)).type == "ok"


async def test_a_client_that_is_closed_late_leaves_the_next_one_alone(clients: LibraryClients) -> None:
    """The process is the same."""
    client = await connect(clients)
    assert (await client.acquire("refuses", 1000, 0)).type == "info"
    call = asyncio.create_task((await connect(clients)).acquire("behaves", 1000, 0))
    await asyncio.sleep(0)
    await client.close()
    assert (await call).type == "ok"


async def test_what_the_library_prints_is_no_answer(clients: LibraryClients, tmp_path: Path) -> None:
    client = await connect(clients)
    assert (await client.acquire("prints", 1000, 0)).type == "ok"
    assert '{"id": 1, "ok": {}}' in (tmp_path / "clients" / "client-0.log").read_text()


@pytest.mark.parametrize(("key", "file"), [("starts_a_daemon", "daemon"), ("forks", "fork")])
async def test_nothing_is_left_of_what_the_library_started(
    clients: LibraryClients, tmp_path: Path, key: str, file: str
) -> None:
    client = await connect(clients)
    assert (await client.acquire(key, 1000, 0)).type == "ok"
    assert (await client.acquire("behaves", 1000, 0)).type == "ok"
    left = psutil.Process(int((tmp_path / file).read_text()))
    await clients.close()
    await eventually(lambda: ended(left), "what was killed has ended")


async def test_a_stopped_client_stands_still_with_all_its_threads(clients: LibraryClients, tmp_path: Path) -> None:
    client = await connect(clients)
    assert (await client.acquire("renews", 1000, 0)).type == "ok"
    process, count = clients.process("client-0"), tmp_path / "count"
    await eventually(lambda: count.exists() and count.read_text() != "", "a thread that counts")
    process.pause()
    await eventually(lambda: process.state() is ProcessState.PAUSED, "a stopped process")
    # That is the state of its main thread. Another one first ends the write that it is in.
    threads = [psutil.Process(thread.id) for thread in psutil.Process(process.pid).threads()]
    await eventually(lambda: all(one.status() == psutil.STATUS_STOPPED for one in threads), "stopped threads")
    before = count.read_text()
    call = asyncio.create_task(client.acquire("behaves", 1000, 0))
    await asyncio.sleep(0.2)
    assert (count.read_text(), call.done()) == (before, False)
    process.resume()
    assert (await call).type == "ok"
    await eventually(lambda: count.read_text() != before, "counting goes on")


async def test_the_time_that_a_client_stands_still_is_none_of_its_calls(clients: LibraryClients) -> None:
    client = await connect(clients, timeout=4)
    process = clients.process("client-0")
    process.pause()
    call = asyncio.create_task(client.acquire("behaves", 1000, 0))
    await asyncio.sleep(4.5)
    process.resume()
    assert (await call).type == "ok"


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("fork", [False, True])
async def test_only_an_exit_that_the_harness_did_not_cause_is_reported(python: Path, tmp_path: Path, fork) -> None:
    accounts: list[str] = []
    async with shared_launcher(fork=fork):
        clients = LibraryClients(adapter_metadata.find("misbehaving", [HERE]), python, tmp_path)
        clients.on_exit = lambda _, account: accounts.append(account)
        await clients.start(SERVERS)
        try:
            await (await connect(clients)).acquire("crashes", 1000, 0)
            await clients.discard("client-0")
            await clients.discard("client-0")
            psutil.Process(clients.process("client-0").pid).terminate()  # between calls
            await eventually(lambda: len(accounts) > 1, "the second exit is reported")
            await clients.discard("client-0")
        finally:
            await clients.close()
    aborted, terminated = accounts
    assert ("SIGABRT" in aborted, "SIGTERM" in terminated) == (True, True)
