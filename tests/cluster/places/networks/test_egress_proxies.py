"""Hosts reach what is outside of the run where somebody names it, and nothing else. As an ordinary user, on a network
that stands for the machine's."""

from __future__ import annotations

import subprocess

from tests import ordinary_user

PROGRAM = """
import asyncio, socket, subprocess, sys
from pathlib import Path
from cluster.places.networks import namespace_syscalls, privileges
from cluster.places.networks.namespaced import HostNetwork
from cluster.systems.base import Address

if not privileges.held():
    privileges.take()
namespace_syscalls.leave(namespace_syscalls.Kind.NETWORK)
subprocess.run(["ip", "-batch", "-"], input=b"link set lo up\\naddr add 192.0.2.7/32 dev lo\\n", check=True)
servers = (("192.0.2.7", 7000), ("127.0.0.1", 7001), ("192.0.2.7", 7002))
listeners = [socket.create_server(server) for server in servers]

ASK = '''
import socket, sys
for host, port in (("192.0.2.7", 7000), ("localhost", 7001), ("192.0.2.7", 7002)):
    try:
        with socket.create_connection((host, port), 60) as sock:
            sock.sendall(b"word")
            sock.shutdown(socket.SHUT_WR)
            print(port, sock.makefile().read(), flush=True)
    except OSError as problem:
        print(port, type(problem).__name__, flush=True)
'''

async def echo(reader, writer):
    writer.write(await reader.read())  # to its end
    writer.close()

async def asked(outside, folder):
    network = HostNetwork((), (), outside)
    await network.open({"n1": Path(folder)})
    said = Path(folder, "said")
    try:
        with said.open("w") as file:
            process = await network.start("n1", sys.executable, "-c", ASK, stdout=file)
        await process.wait()
        return said.read_text().splitlines()
    finally:
        await network.close()

async def main(folder):
    for listener in listeners:
        await asyncio.start_server(echo, sock=listener)
    print(await asked([], folder))
    print(await asked([Address("192.0.2.7", 7000), Address("localhost", 7001)], folder))

asyncio.run(main(sys.argv[1]))
"""


def test_hosts_reach_the_servers_that_are_named_and_no_others() -> None:
    with ordinary_user.folder() as folder:
        command = [*ordinary_user.python(), "-c", PROGRAM, str(folder)]
        done = subprocess.run(command, capture_output=True, text=True, cwd="/", check=False)
    assert done.stdout.splitlines() == [
        "['7000 OSError', '7001 ConnectionRefusedError', '7002 OSError']",
        "['7000 word', '7001 word', '7002 ConnectionRefusedError']",
    ], done.stderr
