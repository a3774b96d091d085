"""Hosts by namespaces, with real processes, sockets and packets; and all of it as an ordinary user too."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import psutil
import pytest

from cluster.errors import PlaceError
from cluster.places.agents.network_agent import run_step
from cluster.places.agents.packet_filter import Step
from cluster.places.base import Link, PortCut
from cluster.places.networks import privileges
from cluster.places.networks.namespace_links import HostLinks
from cluster.places.networks.virtual_hosts import GATEWAY, HostError, Hosts
from cluster.systems.base import MAIN_PORT, Address
from tests import ordinary_user
from tests.patience import PATIENCE_S, eventually, until

#: Answers each connection with the host's name, at two ports.
SERVER = """
import asyncio, socket, sys
async def answer(reader, writer):
    writer.write(socket.gethostname().encode())
    writer.close()
async def main():
    for port in (7420, 7421):
        await asyncio.start_server(answer, sys.argv[1], port)
    await asyncio.Event().wait()
asyncio.run(main())
"""
NAMES = ("n1", "n2", "n3")
SILENCE_S = 0.3

needs_rights = pytest.mark.skipif(
    not privileges.held(), reason="needs root, or a user namespace; the last test sees that an ordinary user has one"
)


async def heard(address: Address, seconds: float = PATIENCE_S) -> str | None:
    """What a server says; None if nothing within this time."""
    try:
        async with asyncio.timeout(seconds):
            reader, writer = await asyncio.open_connection(address.host, address.port)
            try:
                return (await reader.read()).decode() or None
            finally:
                writer.close()
    except OSError:
        return None


@pytest.fixture
async def hosts(tmp_path: Path) -> AsyncIterator[Hosts]:
    hosts = Hosts()
    await hosts.open({name: tmp_path / name for name in NAMES})
    try:
        yield hosts
    finally:
        await hosts.close()


@pytest.fixture
async def links(hosts: Hosts) -> HostLinks:
    links = HostLinks(hosts, 7420)
    for name, host in hosts.items():
        await host.start(sys.executable, "-c", SERVER, host.address)
        links.add(name, {MAIN_PORT: Address(host.address, 7420), "other": Address(host.address, 7421)})
    for name in NAMES:
        await serves(hosts, name)
    return links


async def serves(hosts: Hosts, name: str) -> None:
    while await heard(Address(hosts[name].address, 7421)) != name:
        await asyncio.sleep(0.01)


async def passes(links: HostLinks, link: Link, port: str = MAIN_PORT, seconds: float = SILENCE_S) -> bool:
    async with links.probe_address(link, port) as address:
        return await heard(address, seconds) == link.target


@needs_rights
async def test_nft_is_found_although_path_lacks_sbin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    hosts = Hosts()
    await hosts.open({"n1": tmp_path / "n1"})
    try:
        assert await run_step(Step(("nsenter", f"--net={hosts['n1'].network}", "nft", "list", "ruleset"))) == ""
    finally:
        await hosts.close()


@needs_rights
async def test_a_host_has_an_address_a_name_and_a_folder_for_temporary_files_of_its_own(hosts: Hosts) -> None:
    assert len({host.address for host in hosts.values()}) == len(NAMES)
    script = "hostname; getent hosts n3; echo $$ >/tmp/mine; ls /proc | grep -c '^[0-9]'; read word; cat /tmp/$word"
    first, second = [await hosts[name].start_piped("sh", "-c", script) for name in NAMES[:2]]
    for name, process in (("n1", first), ("n2", second)):
        assert await process.reader.readline() == f"{name}\n".encode()
        assert (await process.reader.readline()).split() == [hosts["n3"].address.encode(), b"n3"]
        assert int(await process.reader.readline()) < 20, "it sees the processes of the machine"
    own = []
    for process in (first, second):
        process.writer.write(b"mine\n")
        own.append(await process.reader.readline())
        assert await process.wait() == 0
        process.writer.close()
    assert own[0] != own[1]


@needs_rights
async def test_links_are_cut_in_one_direction_or_both_and_for_all_that_hosts_send(links: HostLinks) -> None:
    there, back = Link("n1", "n2"), Link("n2", "n1")
    await links.set_cuts([there])
    assert not await passes(links, there)
    assert await passes(links, back, seconds=PATIENCE_S)
    assert not await passes(links, there, "other")
    assert await passes(links, Link("n1", "n3"), seconds=PATIENCE_S)
    await links.set_cuts([there, back])
    assert not await passes(links, there)
    assert not await passes(links, back)
    await links.set_cuts([])
    assert await passes(links, there, seconds=PATIENCE_S)
    await links.cut_ports([PortCut(there, "other"), PortCut(back, "other")])
    assert not await passes(links, there, "other")
    assert await passes(links, there, seconds=PATIENCE_S)
    with pytest.raises(PlaceError, match="there is no link n1->n9"):
        await links.set_cuts([Link("n1", "n9")])


@needs_rights
async def test_clients_in_this_process_reach_hosts_until_they_are_cut_off(hosts: Hosts, links: HostLinks) -> None:
    node = Address(hosts["n1"].address, 7420)
    _, writer = await asyncio.open_connection(node.host, node.port)
    assert writer.get_extra_info("sockname")[0] == GATEWAY
    writer.close()
    await links.cut_clients(["n1"])
    assert await heard(node, SILENCE_S) is None
    assert await heard(Address(hosts["n2"].address, 7420)) == "n2"
    assert await passes(links, Link("n2", "n1"), seconds=PATIENCE_S)
    await links.cut_clients([])
    assert await heard(node) == "n1"


@needs_rights
async def test_closing_ends_what_runs_there_and_brings_this_thread_back(tmp_path: Path) -> None:
    home = os.readlink("/proc/thread-self/ns/net")
    hosts = Hosts()
    await hosts.open({"n1": tmp_path})
    assert os.readlink("/proc/thread-self/ns/net") != home
    # It starts another session, ignores what it can, and is a child of nobody here.
    process = await hosts["n1"].start("sh", "-c", "trap '' TERM HUP INT; setsid sh -c 'trap \"\" TERM; sleep 600'")
    await eventually(lambda: len(psutil.Process(process.pid).children(recursive=True)) >= 2, "its child runs")
    family = psutil.Process(process.pid).children(recursive=True)
    await hosts.close()
    assert process.returncode == -signal.SIGKILL
    assert not [one for one in family if one.is_running() and one.status() != psutil.STATUS_ZOMBIE]
    assert os.readlink("/proc/thread-self/ns/net") == home
    await hosts.close()


@needs_rights
async def test_what_cannot_be_a_host_is_told(hosts: Hosts, tmp_path: Path) -> None:
    with pytest.raises(HostError, match="host n1 already exists"):
        await hosts.add({"n1": tmp_path})


@pytest.fixture
def home() -> Iterator[Path]:
    with ordinary_user.folder() as folder:
        yield folder


def test_a_killed_testbed_leaves_nothing(home: Path) -> None:
    """As an ordinary user, by the same way as the command line."""
    seconds = str(10_000_000 + os.getpid())
    program = f"""
import asyncio, os
from pathlib import Path
from cluster.places.networks import privileges
from cluster.places.networks.virtual_hosts import Hosts

async def main():
    hosts = Hosts()
    await hosts.open({{name: Path({str(home)!r}) / name for name in ("n1", "n2")}})
    for host in hosts.values():
        await host.start("sh", "-c", "setsid sleep {seconds} & exec sleep {seconds}")
    print("up", flush=True)
    await asyncio.Event().wait()

if not privileges.held():
    assert privileges.unsupported() is None, privileges.unsupported()
    privileges.take()
assert os.geteuid() != 0
asyncio.run(main())
"""
    script = home / "testbed.py"
    script.write_text(program)
    testbed = subprocess.Popen([*ordinary_user.python(), str(script)], stdout=subprocess.PIPE, text=True, cwd=home)
    assert testbed.stdout is not None

    def left() -> list[int]:
        found = []
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):
                if process.cmdline() == ["sleep", seconds]:
                    found.append(process.pid)
        return found

    try:
        assert testbed.stdout.readline() == "up\n"
        until(lambda: len(left()) == 4, "what was started runs")
    finally:
        testbed.kill()
        testbed.wait()
        testbed.stdout.close()
    until(lambda: not left(), "the kernel has ended all of it")
