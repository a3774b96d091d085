"""Makes one request fail with its protocol's error reply, as a server without a leader or out of memory does.

The request is never executed, and its connection stays usable. Where the server keeps state that an error changes, such
as a transaction, the request is replaced by one that the server itself rejects. Elsewhere the reply is made up here.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import NamedTuple

import hpack

from cluster.wire import resp
from cluster.wire.decoder_interface import Decoder
from cluster.wire.http import Http1, Http2
from cluster.wire.mongodb import MongoDB
from cluster.wire.sql import MySQL, PostgreSQL
from cluster.wire.zookeeper import ZooKeeper

TEXT = "error injected by fencepost"
#: SQL statements that do not fail on an open connection, or whose failure would also end the transaction.
_INFALLIBLE = ("BEGIN", "START", "COMMIT", "ROLLBACK", "SET", "RESET", "DISCARD", "DEALLOCATE", "SAVEPOINT", "RELEASE")
_MYSQL_INTERRUPTED, _ZOOKEEPER_TIMEOUT, _GRPC_UNAVAILABLE, _MONGODB_OUT_OF_MEMORY = 1317, -7, 14, 146
_OP_MSG = 2013


class Substitute(NamedTuple):
    """What to send instead of a request and the bytes that followed it. `last` ends the connection, as HTTP/1 may."""

    to_server: bytes
    to_client: bytes = b""
    last: bool = False


def substitute(decoder: Decoder | None, label: str, data: bytes, *, queued: bool) -> Substitute | None:
    """Return the substitute for the request at the start of `data`; None if it cannot be made to fail.

    `queued` means that an earlier request of the connection is still unanswered.
    """
    make, in_order = _PROTOCOLS.get(type(decoder), (None, False))
    try:
        return None if make is None or (queued and in_order) else make(label, data)
    except (ValueError, struct.error):  # the request began in an earlier chunk
        return None


def _redis(label: str, data: bytes) -> Substitute | None:
    size = resp.length(data)
    if size is None or not data.startswith(b"*") or label in ("MULTI", "DISCARD", "UNWATCH", "UNSUBSCRIBE"):
        return None
    script = f"return redis.error_reply('OOM {TEXT}')"
    # With a surplus argument, EXEC discards its transaction.
    words = ("EXEC", "now") if label == "EXEC" else ("EVAL", script, "0")
    command = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    return Substitute(command.encode() + data[size:])


def _is_statement(label: str) -> bool:
    verb = label.partition(" ")[0]
    return verb == "execute" or (verb.isupper() and verb not in _INFALLIBLE)


def _postgresql(label: str, data: bytes) -> Substitute | None:
    if not _is_statement(label) or data[:1] not in (b"Q", b"P", b"B"):
        return None
    kind, end = b"", 0
    while kind not in (b"Q", b"S"):
        kind, size = struct.unpack_from(">cI", data, end)
        end += 1 + size
    query = f"DO $$BEGIN RAISE '{TEXT}' USING errcode = 'out_of_memory'; END$$\0".encode()
    return Substitute(b"Q" + struct.pack(">I", 4 + len(query)) + query + data[end:])


def _mysql(label: str, data: bytes) -> Substitute | None:
    if not _is_statement(label) or len(data) != 4 + int.from_bytes(data[:3], "little"):
        return None
    error = struct.pack("<BH", 255, _MYSQL_INTERRUPTED) + f"#70100{TEXT}".encode()
    return Substitute(b"", len(error).to_bytes(3, "little") + b"\1" + error)


def _http1(label: str, data: bytes) -> Substitute | None:
    method = label.partition(" ")[0]
    if not data.startswith(method.encode()):
        return None
    body = f'{{"error": "{TEXT}", "code": {_GRPC_UNAVAILABLE}, "message": "{TEXT}"}}'
    head = "HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Type: application/json\r\n"
    reply = f"{head}Content-Length: {len(body)}\r\n\r\n{'' if method == 'HEAD' else body}"
    return Substitute(b"", reply.encode(), last=True)


def _grpc(_label: str, data: bytes) -> Substitute | None:
    size, kind, _, stream = struct.unpack_from(">IBBI", b"\0" + data)
    if kind != 0 or len(data) < 9 + size:  # plain HTTP/2 requests are their headers, which cannot be left out
        return None

    def frame(kind: int, flags: int, payload: bytes) -> bytes:
        return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload

    fields = {":status": "200", "content-type": "application/grpc", "grpc-status": str(_GRPC_UNAVAILABLE)}
    # Never indexed, so that the client's header table stays in step with the server's.
    block = hpack.Encoder().encode([(name, value, True) for name, value in {**fields, "grpc-message": TEXT}.items()])
    cancel, last_headers = frame(3, 0, struct.pack(">I", 8)), frame(1, 0x5, block)
    return Substitute(cancel + data[9 + size :], last_headers)


def _zookeeper(label: str, data: bytes) -> Substitute | None:
    size, xid = struct.unpack_from(">Ii", data)
    if label in ("connect", "closeSession") or xid <= 0 or len(data) < 4 + size:
        return None
    return Substitute(data[4 + size :], struct.pack(">Iiqi", 16, xid, -1, _ZOOKEEPER_TIMEOUT))


def _mongodb(label: str, data: bytes) -> Substitute | None:
    size, number, _, opcode = struct.unpack_from("<iiii", data)
    if opcode != _OP_MSG or len(data) < size or label in ("hello", "commitTransaction", "abortTransaction"):
        return None
    fields = b"\1ok\0" + struct.pack("<d", 0) + b"\x10code\0" + struct.pack("<i", _MONGODB_OUT_OF_MEMORY)
    fields += b"\2errmsg\0" + struct.pack("<i", len(TEXT) + 1) + TEXT.encode() + b"\0"
    body = bytes(5) + struct.pack("<i", len(fields) + 5) + fields + b"\0"  # no flags, and one section: a BSON document
    return Substitute(data[size:], struct.pack("<iiii", 16 + len(body), 0, number, _OP_MSG) + body)


#: For each decoder: its substitute, and whether a made-up reply must not overtake earlier ones.
_PROTOCOLS: dict[type, tuple[Callable[[str, bytes], Substitute | None], bool]] = {
    resp.Resp: (_redis, False),
    PostgreSQL: (_postgresql, False),
    MySQL: (_mysql, True),
    Http1: (_http1, True),
    Http2: (_grpc, False),
    ZooKeeper: (_zookeeper, True),
    MongoDB: (_mongodb, True),
}
