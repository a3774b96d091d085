"""An injected error is the one that the real server sends when the same failure is provoked."""

import asyncio
import contextlib
import json
import struct

import hpack
import pytest

from cluster import systems
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems import mongodb
from cluster.systems.server import ask, missing
from cluster.wire.error_replies import substitute
from cluster.wire.http import PREFACE, Http1, Http2, _Frames
from cluster.wire.log import WireLog
from cluster.wire.mongodb import MongoDB
from cluster.wire.proxy import Trap, WireProxy
from cluster.wire.sql import MySQL, PostgreSQL
from tests.cluster.wire.messages import resp
from tests.needed import needs
from tests.patience import PATIENCE_S


def on(system):
    return needs(missing(systems.create(system)))


@contextlib.asynccontextmanager
async def running(system, folder, nodes=("n1",)):
    place = LocalPlace(systems.create(system), list(nodes), folder)
    await place.start()
    try:
        readiness = await await_ready(place, list(nodes), PATIENCE_S)
        assert readiness.complete, readiness.describe()
        yield place
    finally:
        await place.close()


@contextlib.asynccontextmanager
async def rejecting(address, label=None):
    """Yield the address of a proxy that makes the first request with this label fail."""
    proxy = WireProxy("client-0", {"n1": address}, WireLog())
    await proxy.open()
    proxy.traps.append(trap := Trap(label, 1, reply=False))
    trap.caught.add_done_callback(lambda caught: caught.result().reject())
    with contextlib.closing(proxy):
        async with asyncio.timeout(PATIENCE_S):
            yield proxy.addresses["n1"]


@contextlib.asynccontextmanager
async def connected(address):
    reader, writer = await asyncio.open_connection(address.host, address.port)
    with contextlib.closing(writer):
        yield reader, writer


async def redis(address, *commands):
    async with connected(address) as (reader, writer):
        writer.write(b"".join(resp(*one.encode().split()) for one in commands))
        return [await reader.readline() for _ in commands]


async def output(*command):
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*map(str, command), stdout=pipe, stderr=asyncio.subprocess.STDOUT)
    return (await process.communicate())[0].decode()


def frame(kind, flags, stream, payload):
    return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload


def error_for(decoder, data):
    (request,) = decoder.requests(data)
    return substitute(decoder, request, data[request.offset :], queued=False)


@pytest.mark.parametrize(
    ("text", "in_postgresql", "in_mysql"),
    [
        *((text, False, False) for text in (b"END", b"abort", b"/* app */ ROLLBACK", b"-- a\n/**/;COMMIT", b"-- ping")),
        *((text, True, True) for text in (b"/* COMMIT */ SELECT 1", b"-- end\nTRUNCATE t", b"DELETE FROM t; END")),
        (b"/* a /* b */ c */ COMMIT", False, True),
        (b"/* a /* b */ SELECT 1", False, True),
        (b"/*!40101 SET a=1 */", False, False),
    ],
)
def test_transaction_control_cannot_fail_however_it_is_written(text, in_postgresql, in_mysql):
    def message(kind, body):
        return kind + struct.pack(">I", 4 + len(body)) + body

    def packet(body):
        return struct.pack("<I", len(body)) + body

    extended = message(b"P", b"\0" + text + bytes(3)) + message(b"B", bytes(8)) + message(b"S", b"")
    for data in (message(b"Q", text + b"\0"), extended):
        assert bool(error_for(PostgreSQL(), data)) is in_postgresql
    error_for(mysql := MySQL(), packet(b"\x16" + text))
    list(mysql.replies(packet(b"\0\7" + bytes(10))))
    for data in (b"\3" + text, b"\x17\7" + bytes(8)):
        assert bool(error_for(mysql, packet(data))) is in_mysql


def test_an_http_error_is_that_of_the_service():
    def reply(line, header="Accept: */*"):
        error = error_for(Http1(), f"{line} HTTP/1.1\r\nHost: n1\r\n{header}\r\n\r\n".encode())
        return error and error.to_client.partition(b"\r\n\r\n")[2]

    assert json.loads(reply("POST /", "X-Amz-Target: DynamoDB_20120810.PutItem"))["__type"].endswith(
        "#InternalServerError"
    )
    assert reply("PUT /b/k", "X-Amz-Date: 1").startswith(b"<Error>")
    assert reply("GET /v1/kv/k?stale") is reply("GET /v1/session/info/s?index=1&stale=") is None
    assert reply("GET /v1/kv/stale") == reply("PUT /v1/kv/k?stale") == b"No cluster leader"


def test_a_grpc_stream_that_has_answered_ends_with_trailers():
    def fields(data):
        return dict(hpack.Decoder().decode(error_for(decoder, data).to_client[9:]))

    decoder, message = Http2(), frame(0, 0, 1, bytes(5))
    route = hpack.Encoder().encode({":path": "/Lease/LeaseKeepAlive", "content-type": "application/grpc"})
    assert ":status" in fields(PREFACE + frame(1, 4, 1, route) + message)
    list(decoder.replies(frame(1, 4, 1, hpack.Encoder().encode({":status": "200"})) + message))
    assert fields(message) == {"grpc-status": "14", "grpc-message": "etcdserver: no leader"}


@pytest.mark.parametrize("in_transaction", [True, False])
def test_a_mongodb_error_aborts_its_transaction(in_transaction):
    number = b"\x12txnNumber\0" + struct.pack("<q", 7)  # a retryable write has one too
    fields = (
        mongodb.request(insert="c", lsid={"id": "session"})[25:-1] + number + b"\x08autocommit\0\0" * in_transaction
    )
    sent = error_for(
        MongoDB(), struct.pack("<i8xi5xi", len(fields) + 26, 2013, len(fields) + 5) + fields + b"\0"
    ).to_server
    assert [(one.label, one.channel) for one in MongoDB().requests(sent)] == [
        ("abortTransaction", None)
    ] * in_transaction
    assert (number in sent and b"session" in sent) is in_transaction


@pytest.mark.live
@pytest.mark.slow
@on("redis")
async def test_redis_discards_a_transaction_and_is_busy(tmp_path):
    async with running("redis", tmp_path) as place:
        real, transaction = place.address("n1"), ("MULTI", "SET k v", "PEXPIRE k 9000", "EXEC", "EXISTS k")
        for label in ("SET", "PEXPIRE", "EXEC"):
            async with rejecting(real, label) as proxy:
                *_, executed, exists = await redis(proxy, *transaction)
            assert (executed.split()[0], exists) == (b"-EXECABORT", b":0\r\n")
        async with rejecting(real, "DEL") as proxy:
            *_, injected = await redis(proxy, "MULTI", "DISCARD", "DEL k")

        await redis(real, "CONFIG SET lua-time-limit 1")
        async with asyncio.timeout(PATIENCE_S), connected(real) as (_, script):
            script.write(resp(b"EVAL", b"while true do end", b"0"))
            while (provoked := await redis(real, "DEL k")) == [b":0\r\n"]:
                pass
            assert provoked == [injected]
            assert (await redis(real, *transaction[:4]))[-1].startswith(b"-EXECABORT")


@pytest.mark.live
@pytest.mark.slow
@on("mariadb")
@pytest.mark.parametrize("query", ["SELECT GET_LOCK('k', 60)", "select 1, get_lock (concat('k'), 60) AS got"])
async def test_mariadb_answers_an_interrupted_get_lock_with_null(query, tmp_path):
    def client(address, statements):
        where = "-h", address.host, "-P", address.port
        return "mariadb", "--no-defaults", "--skip-ssl", "--batch", "--unbuffered", *where, "-e", statements

    async with running("mariadb", tmp_path) as place:
        real = place.address("n1")
        async with rejecting(real, "SELECT get_lock") as proxy:
            injected = await output(*client(proxy, f"{query}; SELECT IS_FREE_LOCK('k') AS free"))
        holding = client(real, "SELECT GET_LOCK('k', 0); DO SLEEP(600)")
        holder = await asyncio.create_subprocess_exec(*map(str, holding), stdout=asyncio.subprocess.PIPE)
        try:
            await holder.stdout.readline()
            provoked = await output(*client(real, f"SET max_statement_time = 0.5; {query}"))
        finally:
            holder.kill()
            await holder.wait()
        assert provoked.endswith("NULL\n")
        assert injected == f"{provoked}free\n1\n"


@pytest.mark.live
@pytest.mark.slow
@on("postgresql")
async def test_postgresql_runs_out_of_memory_for_locks(tmp_path):
    async def error(address):
        where = f"postgresql://postgres@{address}/postgres?sslmode=disable"
        query = "SELECT pg_advisory_lock(generate_series(1, 1000000))"
        lines = (await output("psql", "-X", "-v", "VERBOSITY=verbose", "-c", query, where)).splitlines()
        return [line for line in lines if line.startswith("ERROR")]

    async with running("postgresql", tmp_path) as place, rejecting(place.address("n1"), "SELECT") as proxy:
        assert await error(proxy) == await error(place.address("n1")) != []


@pytest.mark.live
@pytest.mark.slow
@on("zookeeper")
async def test_zookeeper_denies_a_permission(tmp_path):
    def text(value):
        return struct.pack(">i", len(value)) + value

    async def create(address, path):
        """Create a node that may only be read, and return the reply without its zxid."""
        connect = struct.pack(">iqiq", 0, 0, 10_000, 0) + text(bytes(16))
        read_only = struct.pack(">ii", 1, 1) + text(b"world") + text(b"anyone")
        async with connected(address) as (reader, writer):
            for request in (connect, struct.pack(">ii", 1, 1) + text(path) + text(b"") + read_only + bytes(4)):
                writer.write(text(request))
                reply = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
        return reply[:4] + reply[12:]

    async with running("zookeeper", tmp_path) as place, rejecting(real := place.address("n1"), "create") as proxy:
        injected = await create(proxy, b"/a")
        assert (await create(real, b"/a")).endswith(b"/a")
        assert await create(real, b"/a/b") == injected


@pytest.mark.live
@pytest.mark.slow
@on("etcd")
async def test_etcd_has_no_leader(tmp_path):
    async def gateway(address, path):
        head = f"POST /v3/{path} HTTP/1.0\r\nGrpc-Metadata-hasleader: true\r\nContent-Length: 2\r\n\r\n"
        reply = await ask(address, PATIENCE_S, f"{head}{{}}".encode(), until=lambda _: False)
        return reply.split()[1], json.loads(reply.partition(b"\r\n\r\n")[2])

    async def injected(path):
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: n1\r\n\r\n"
        async with rejecting(real) as proxy:
            reply = await ask(proxy, PATIENCE_S, head.encode(), until=b"}")
        return reply.split()[1], json.loads(reply.partition(b"\r\n\r\n")[2])

    async def grpc(address):
        route = {":method": "POST", ":scheme": "http", ":path": "/v3lockpb.Lock/Lock", ":authority": "n1"}
        headers = hpack.Encoder().encode({**route, "content-type": "application/grpc", "hasleader": "true"})
        async with connected(address) as (reader, writer):
            writer.write(PREFACE + frame(4, 0, 0, b"") + frame(1, 4, 1, headers) + frame(0, 1, 1, bytes(5)))
            frames = _Frames()
            while chunk := await reader.read(4096):
                for *_, fields in frames.feed(chunk):
                    return fields
        raise AssertionError("no reply")

    async with running("etcd", tmp_path, ("n1", "n2", "n3")) as place:
        real = place.address("n1")
        for node in ("n2", "n3"):
            await place.kill_node(node)
        async with asyncio.timeout(PATIENCE_S):
            while (await gateway(real, "kv/range"))[0] != b"503":
                await asyncio.sleep(0.1)
        for path in ("kv/txn", "lock/lock", "lease/keepalive", "watch"):
            assert await injected(path) == await gateway(real, path)
        async with rejecting(real) as proxy:
            assert await grpc(proxy) == await grpc(real)
