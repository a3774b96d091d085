"""A client process resolves a cluster's names, and its connections to the real addresses lead to its own routes."""

from __future__ import annotations

import asyncio
import os
import shutil
import sys
from pathlib import Path

import pytest

from cluster.libraries import client_network
from cluster.libraries.program_adapter import RUNTIME
from cluster.places.base import Directory
from cluster.systems.base import Address

#: Documentation addresses. They exist only inside the client's namespace.
DIRECTORY = Directory(
    {"lock1": Address("192.0.2.1", 80)}, {"db:5432": Address("192.0.2.2", 5432)}, (("lock1", "192.0.2.1"),)
)
CLIENT = """
import socket
assert [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en", "wl", "docker"))] == []
for address in (("lock1", 80), ("192.0.2.2", 5432)):
    print(socket.create_connection(address).recv(100).decode())
"""
#: Root keeps its files, and loses the privilege to create namespaces outside a user namespace.
UNPRIVILEGED = ["setpriv", "--bounding-set=-sys_admin,-net_admin"] * (os.geteuid() == 0)


@pytest.fixture(autouse=True)
def the_machines_names_stay():
    before = Path("/etc/hosts").read_bytes()
    yield
    assert Path("/etc/hosts").read_bytes() == before


async def greeter(words):
    return await asyncio.start_server(lambda _, writer: (writer.write(words), writer.close()), "127.0.0.1")


@pytest.mark.parametrize("prefix", [[], UNPRIVILEGED], ids=["as it is", "unprivileged"])
async def test_each_process_of_a_client_is_led_along_its_routes(tmp_path, prefix):
    if (reason := client_network.unsupported()) is not None or not all(map(shutil.which, prefix[:1])):
        pytest.skip(reason or "setpriv is missing")
    async with await greeter(b"node") as node, await greeter(b"database") as database:
        routes = {
            label: Address(*one.sockets[0].getsockname()) for label, one in (("lock1", node), ("db:5432", database))
        }
        (network,) = (
            await client_network.open_networks(DIRECTORY, {"client-0": routes}, (), tmp_path / "hosts")
        ).values()
        try:
            for _ in range(2):
                process = await asyncio.create_subprocess_exec(
                    *(
                        *prefix,
                        sys.executable,
                        "-I",
                        "-S",
                        RUNTIME / "subreaper.py",
                        sys.executable,
                        "-S",
                        "-c",
                        CLIENT,
                    ),
                    env=os.environ | client_network.environment(network),
                    stdout=asyncio.subprocess.PIPE,
                )
                assert (await process.communicate())[0].split() == [b"node", b"database"]
        finally:
            await network.close()
