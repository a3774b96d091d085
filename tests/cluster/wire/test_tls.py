"""A proxy reads and disturbs the requests to a server with a self-signed certificate."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster import systems
from cluster.places.proxies.tls import client_context, server_context
from cluster.systems.base import Address
from cluster.systems.credentials import Tls
from cluster.wire import log
from cluster.wire.proxy import Trap, WireProxy
from fencepost import scenario
from fencepost.runs.recording_proxies import decrypted_nodes

GET = b"GET /api/v1/namespaces/default/configmaps/a HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer secret\r\n\r\n"


@pytest.fixture
async def wire(tmp_path):
    accepted = asyncio.Queue()
    server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1", 0, ssl=server_context())
    recorded, file = log.WireLog(), tmp_path / "wire.jsonl"
    recorded.open(file, lambda: 0)
    proxy = WireProxy("client-0", {"n1": Address(*server.sockets[0].getsockname())}, recorded)
    proxy.decrypt(["n1"])
    await proxy.open()
    replies, client = await asyncio.open_connection("127.0.0.1", proxy.addresses["n1"].port, ssl=client_context())
    requests, node = await accepted.get()
    yield SimpleNamespace(proxy=proxy, file=file, client=client, node=node, requests=requests, replies=replies)
    for part in (client, node):
        part.transport.abort()
    for part in (proxy, server, recorded):
        part.close()


async def test_messages_and_the_end_pass_unchanged_and_get_labels(wire):
    reply = b"HTTP/1.1 200 OK\r\n\r\n" + bytes(range(256)) * 4096
    wire.client.write(GET)
    assert await wire.requests.readexactly(len(GET)) == GET
    wire.node.write(reply)
    wire.node.close()
    assert await wire.replies.read() == reply
    assert [one.label for one in log.read(wire.file)] == ["GET /api/v1/namespaces/*/configmaps/*", "200"]


@pytest.mark.parametrize(("gateway", "status", "body"), [(False, b"500", b'{"kind'), (True, b"502", b"<html>")])
async def test_a_request_gets_the_error_of_its_server_or_of_a_gateway(wire, gateway, status, body):
    wire.proxy.traps.append(trap := Trap("GET", 1, reply=False))
    wire.client.write(GET)
    held = await trap.caught
    if gateway:
        held.fail_at_gateway()
    held.reject()
    assert (await wire.replies.readuntil(b"\r\n\r\n")).split()[1] == status
    assert await wire.replies.readexactly(len(body)) == body
    wire.proxy.close()
    with pytest.raises(ConnectionResetError):
        await wire.requests.read(1)


async def test_a_held_request_arrives_after_its_client_has_gone(wire):
    wire.proxy.traps.append(trap := Trap("GET", 1, reply=False))
    wire.client.write(GET)
    wire.client.close()
    (await trap.caught).deliver()
    assert await wire.requests.read() == GET


@pytest.mark.parametrize(("label", "tls", "nodes"), [("GET", None, ["n2"]), ("GET", Tls(), []), ("data", None, [])])
def test_verified_servers_and_scenarios_that_count_records_stay_encrypted(tmp_path, label, tls, nodes):
    (tmp_path / "s.yaml").write_text(f"""
library: kubernetes
time_limit: 30s
workload: {{kind: mutex, clients: 2, keys: 1, rate: 1/s, lease: 5s, hold: 200ms}}
nemesis: [{{fault: drop-reply, at: 1s, target: client-0, request: {label}}}]
""")
    system = systems.create("kubernetes")
    system.access = replace(system.access, tls=tls)
    assert list(decrypted_nodes(scenario.load(tmp_path / "s.yaml"), system)) == nodes
