"""Each server's own wall clock, read through its protocol: evidence that is independent of the vDSO read-back."""

from __future__ import annotations

import asyncio
import re
import struct
import uuid
from datetime import datetime
from email.utils import parsedate_to_datetime

from cluster.systems.mongodb import request
from cluster.systems.server import ask

TIMEOUT_S = 10


async def redis(address):
    reply = await ask(address, TIMEOUT_S, b"INFO server\r\nPING\r\n", until=b"+PONG")
    return int(re.search(rb"server_time_usec:(\d+)", reply)[1]) / 1e6


async def http(address):
    reply = await ask(address, TIMEOUT_S, b"GET /version HTTP/1.0\r\nHost: server\r\n\r\n")
    return parsedate_to_datetime(re.search(r"Date: (.*GMT)", reply.decode())[1]).timestamp()


async def postgresql(address):
    url = f"postgresql://postgres@{address}/postgres"
    return await _number("psql", url, "-XAtc", "SELECT extract(epoch FROM now())")


async def mariadb(address):
    where = f"--host={address.host}", f"--port={address.port}", "--protocol=tcp", "--user=root"
    return await _number("mariadb", "--no-defaults", *where, "-Nse", "SELECT UNIX_TIMESTAMP()")


async def mongodb(address):
    reply = await ask(address, TIMEOUT_S, request(hello=1), until=b"\x01ok\0")
    return struct.unpack_from("<q", reply.partition(b"\x09localTime\0")[2])[0] / 1000


async def nats(address):
    """Return the timestamp of the audit event that an API request causes."""
    question = b"CONNECT {}\r\nSUB $JS.EVENT.ADVISORY.API 1\r\nPUB $JS.API.INFO reply 0\r\n\r\n"
    reply = await ask(address, TIMEOUT_S, question, until=b'"subject"')
    return datetime.fromisoformat(re.search(r'"timestamp":"([^"]+)', reply.decode())[1]).timestamp()


async def zookeeper(address):
    """Return the creation time of a new ephemeral node."""

    def sized(data):
        return struct.pack(">i", len(data)) + data

    connect = struct.pack(">iqiq", 0, 0, 10_000, 0) + sized(bytes(16))
    open_acl = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
    path = sized(f"/{uuid.uuid4()}".encode())
    create2 = struct.pack(">ii", 1, 15) + path + sized(b"") + open_acl + struct.pack(">i", 1)
    reply = await ask(address, TIMEOUT_S, sized(connect) + sized(create2), until=path)
    _, _, created_ms = struct.unpack_from(">qqq", reply.partition(path)[2])
    return created_ms / 1000


async def _number(*argv):
    process = await asyncio.create_subprocess_exec(*argv, stdout=asyncio.subprocess.PIPE)
    return float((await process.communicate())[0])
