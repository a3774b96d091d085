import asyncio
import errno
import socket
from types import SimpleNamespace
from unittest import mock

import pytest

from cluster.systems.base import Address
from cluster.wire import log
from cluster.wire.proxy import Trap, WireProxy
from tests.cluster.wire.messages import SECRET, resp
from tests.patience import PATIENCE_S

GET, DEL = resp(b"GET", SECRET), resp(b"DEL", SECRET)


@pytest.fixture
async def wire(tmp_path):
    accepted = asyncio.Queue()
    server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1", 0)
    recorded, file = log.WireLog(), tmp_path / "wire.jsonl"
    recorded.open(file, lambda: 0)
    proxy = WireProxy("client-0", {"n1": Address(*server.sockets[0].getsockname())}, recorded)
    await proxy.open()
    replies, client = await asyncio.open_connection("127.0.0.1", proxy.addresses["n1"].port)
    requests, node = await accepted.get()
    yield SimpleNamespace(proxy=proxy, file=file, client=client, node=node, requests=requests, replies=replies)
    for part in (client, node, proxy, server, recorded):
        part.close()


async def test_a_held_request_of_a_pipeline_arrives_after_its_client_has_gone(wire):
    wire.proxy.traps.append(trap := Trap("del", 1, reply=False))
    wire.client.write(GET + DEL + GET)
    held = await trap.caught
    assert await wire.requests.read(1000) == GET
    assert not held.abandoned
    wire.client.close()
    while not held.abandoned:
        await asyncio.sleep(0.01)
    held.deliver()
    assert await wire.requests.read() == DEL + GET
    last = log.read(wire.file)[-1]
    assert (last.kind, last.label, last.abandoned) == ("delivered", "DEL", True)
    assert SECRET not in wire.file.read_bytes()


async def test_only_the_reply_to_the_chosen_request_is_dropped(wire):
    wire.proxy.traps.append(trap := Trap("GET", 2, reply=True))
    wire.client.write(GET + DEL + GET)
    await wire.requests.readexactly(3 * len(GET))
    earlier = b":1\r\n" + resp(b"message", b"k", b"free") + b":2\r\n"
    wire.node.write(earlier + b":3\r\n")
    held = await trap.caught
    assert await wire.replies.read(1000) == earlier
    held.drop()
    with pytest.raises(ConnectionResetError):
        await wire.replies.read()


async def test_latency_delays_a_request_and_loses_none_of_it():
    accepted, time = asyncio.Queue(), asyncio.get_running_loop().time
    server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1", 0)
    proxy = WireProxy("client-0", {"n1": Address(*server.sockets[0].getsockname())}, log.WireLog(), latency_ms=200)
    await proxy.open()
    _, client = await asyncio.open_connection("127.0.0.1", proxy.addresses["n1"].port)
    requests, node = await accepted.get()
    sent = time()
    client.write(GET + DEL)
    client.close()
    assert await requests.read() == GET + DEL
    assert time() - sent >= 0.1
    for part in (node, proxy, server):
        part.close()


async def test_once_latency_ends_the_delayed_and_the_later_requests_arrive_in_order():
    accepted = asyncio.Queue()
    server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), "127.0.0.1", 0)
    nodes = {"n1": Address(*server.sockets[0].getsockname())}
    proxy = WireProxy("client-0", nodes, recorded := mock.Mock(), latency_ms=3_600_000)
    await proxy.open()
    _, client = await asyncio.open_connection("127.0.0.1", proxy.addresses["n1"].port)
    requests, node = await accepted.get()
    async with asyncio.timeout(PATIENCE_S):
        client.write(GET)
        while not recorded.add.called:
            await asyncio.sleep(0.01)
        proxy.end_latency()
        client.write(DEL)
        assert await requests.readexactly(len(GET + DEL)) == GET + DEL
    for part in (client, node, proxy, server):
        part.close()


def test_the_log_is_capped_and_survives_a_torn_line(tmp_path, monkeypatch):
    monkeypatch.setattr(log, "RECORDS_MAX", 2)
    recorded, file = log.WireLog(), tmp_path / "wire.jsonl"
    recorded.open(file, lambda: 0)
    for _ in range(9):
        recorded.add("request", ("client-0", "n1", 1), "GET")
    file.write_bytes(file.read_bytes() + b'{"ind')
    assert [one.kind for one in log.read(file)] == ["request", "request", "truncated"]


async def test_a_rejected_command_is_replaced_in_its_pipeline(wire):
    wire.proxy.traps.append(trap := Trap("DEL", 1, reply=False))
    wire.client.write(GET + DEL + GET)
    (await trap.caught).reject()
    wire.client.write_eof()
    sent = await wire.requests.read()
    assert (sent.startswith(GET), sent.endswith(GET), b"DEL" in sent, b"error_reply" in sent) == (1, 1, 0, 1)


async def test_no_part_of_a_rejected_http_request_reaches_the_server(wire):
    wire.proxy.traps.append(trap := Trap("PUT", 1, reply=False))
    wire.client.write(b"PUT /v1/kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\n")
    (await trap.caught).reject()
    wire.client.write(b"body")
    assert (await wire.replies.readline()).split()[1] == b"500"
    wire.proxy.close()
    with pytest.raises(ConnectionResetError):
        await wire.requests.read(1)
    assert [(one.kind, one.label) for one in log.read(wire.file)][-1] == ("reply", "500")


@pytest.mark.parametrize(
    ("mode", "accepts", "outcome"),
    [("reset", False, errno.ECONNREFUSED), ("silent", False, errno.EAGAIN), ("reset", True, 0), ("silent", True, 0)],
)
async def test_a_disconnected_client_cannot_connect_until_it_is_healed(wire, mode, accepts, outcome):
    def connect(timeout_s=PATIENCE_S):
        with socket.socket() as client:
            client.settimeout(timeout_s)
            return client.connect_ex(("127.0.0.1", wire.proxy.addresses["n1"].port))

    for _ in range(2):
        wire.proxy.disconnect(silent=mode == "silent", reset=mode == "reset", accepts=accepts)
        assert connect(0.02 if outcome == errno.EAGAIN else PATIENCE_S) == outcome
        wire.proxy.disconnect(silent=False, reset=False)
        assert connect() == 0
