"""Makes one request fail with its protocol's error reply, as a server that is busy or has no leader does.

The request is never executed, and its connection stays usable. Where the server keeps state that an error changes, such
as a transaction, the request is replaced by one that the server itself rejects, or that has the same effect. Elsewhere
the reply is made up here.

Each reply is one that the real server gives to that request, because clients choose what to do by its code or its
text. A request to which the server has no such reply cannot be made to fail.

An HTTP request can also get the error page of a gateway, such as a load balancer, which is not in the server's format.
"""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Callable
from functools import cache, partial
from http import HTTPStatus
from typing import NamedTuple

import hpack

from cluster.wire import resp
from cluster.wire.decoder_interface import Decoder, Message
from cluster.wire.http import Http1, Http2
from cluster.wire.mongodb import MongoDB
from cluster.wire.sql import MySQL, PostgreSQL
from cluster.wire.zookeeper import ZooKeeper

_BUSY = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
#: Redis commands that are answered even while a script runs, or that a subscriber needs.
_ALLOWED_WHEN_BUSY = ("MULTI", "DISCARD", "WATCH", "UNWATCH", "AUTH", "HELLO", "RESET", "QUIT", "UNSUBSCRIBE")
_GET_LOCK = re.compile(rb"\bget_lock\s*\(", re.IGNORECASE)
_ONLY_GET_LOCK = re.compile(rb"select\s+(get_lock\s*\([^()]*\))[;\s]*\Z", re.IGNORECASE)
#: The operations for which every ZooKeeper release checks an ACL. Most of its other error codes are made by clients.
_NEED_PERMISSION = ("create", "delete", "getChildren", "getData", "setData", "setACL")
_MYSQL_INTERRUPTED, _ZOOKEEPER_NO_AUTH, _GRPC_UNAVAILABLE, _MONGODB_INTERRUPTED = 1317, -102, 14, 11601
_OP_MSG, _MORE_TO_COME = 2013, 0x2
#: The BSON fields that name a MongoDB transaction, and those that all of its commands must share.
_SESSION, _NO_AUTOCOMMIT = b"\3lsid\0", b"\x08autocommit\0\0"
_OF_TRANSACTION = (
    rb"\x12txnNumber\0.{8}",
    rb"\x02apiVersion\0.{4}\d+\0",
    rb"\x08apiStrict\0.",
    rb"\x08apiDeprecationErrors\0.",
)
_NO_LEADER = "etcdserver: no leader"
_JSON = "application/json"
_ERROR_PAGE = "<html><head><title>502 Bad Gateway</title></head><body><h1>502 Bad Gateway</h1></body></html>"
_STREAM_ERROR = {"grpc_code": 14, "http_code": 503, "message": _NO_LEADER, "http_status": "Service Unavailable"}
_FAILURE = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure"}
#: Any Consul server answers such a read without a leader.
_STALE_READ = re.compile(rb"(GET /v1/(kv|session)/\S*|PUT /v1/txn\S*)[?&]stale[=& ]")
#: The status, content type and body, by a pattern for the head of a server's requests: etcd's gateway (streams and
#: single calls), Consul, Kubernetes, DynamoDB, other JSON services of AWS, S3, and any other.
_HTTP_ERRORS = {
    rb"\APOST /v3\w*/(watch|lease/keepalive|election/observe) ": (503, _JSON, json.dumps({"error": _STREAM_ERROR})),
    rb"\APOST /v3\w*/": (503, _JSON, json.dumps({"error": _NO_LEADER, "message": _NO_LEADER, "code": 14})),
    rb"\A\w+ /v1/(kv|session|txn)\b": (500, "text/plain", "No cluster leader"),
    rb"\A\w+ /apis?/\S*/namespaces/": (
        500,
        _JSON,
        json.dumps({**_FAILURE, "message": "etcdserver: request timed out", "code": 500}),
    ),
    rb"(?i)\nx-amz-target: *DynamoDB": (
        500,
        "application/x-amz-json-1.0",
        json.dumps(
            {"__type": "com.amazonaws.dynamodb.v20120810#InternalServerError", "message": "Internal server error"}
        ),
    ),
    rb"(?i)\nx-amz-target:": (500, "application/x-amz-json-1.1", json.dumps({"__type": "InternalFailure"})),
    rb"(?i)x-amz-": (
        500,
        "application/xml",
        "<Error><Code>InternalError</Code><Message>We encountered an internal error.</Message></Error>",
    ),
    b"": (500, _JSON, json.dumps({"error": "error injected by fencepost"})),
}


class Substitute(NamedTuple):
    """What to send instead of a request and the bytes that followed it. `last` ends the connection, as HTTP/1 may."""

    to_server: bytes
    to_client: bytes = b""
    last: bool = False


def substitute(decoder: Decoder | None, request: Message, data: bytes, *, queued: bool) -> Substitute | None:
    """Return the substitute for the request at the start of `data`; None if it cannot be made to fail.

    `queued` means that an earlier request of the connection is still unanswered.
    """
    make, in_order = _PROTOCOLS.get(type(decoder), (None, False))
    if request.in_transaction:
        make = _redis_in_transaction
    elif request.mid_stream:
        make = partial(_grpc, mid_stream=True)
    elif request.infallible:
        return None
    try:
        return None if make is None or (queued and in_order) else make(request.label, data)
    except (ValueError, struct.error):  # the request began in an earlier chunk
        return None


def _redis(label: str, data: bytes) -> Substitute | None:
    return _replaced(label, data, "EVAL", f"return redis.error_reply('{_BUSY}')", "0")


def _redis_in_transaction(label: str, data: bytes) -> Substitute | None:
    """Send a command that Redis refuses to queue. As after any such error, EXEC then discards the transaction."""
    return _replaced(label, data, *(("EXEC", "now") if label == "EXEC" else ("error-injected-by-fencepost",)))


def _replaced(label: str, data: bytes, *words: str) -> Substitute | None:
    size = resp.length(data)
    if size is None or not data.startswith(b"*") or label in _ALLOWED_WHEN_BUSY:
        return None
    return Substitute(_redis_command(*words) + data[size:])


@cache
def _redis_command(*words: str) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


def _is_statement(label: str) -> bool:
    verb = label.partition(" ")[0]
    return verb == "execute" or verb.isupper()


def _postgresql(label: str, data: bytes) -> Substitute | None:
    if not _is_statement(label) or data[:1] not in (b"Q", b"P", b"B"):
        return None
    kind, end = b"", 0
    while kind not in (b"Q", b"S"):
        kind, size = struct.unpack_from(">cI", data, end)
        end += 1 + size
    query = b"DO $$BEGIN RAISE 'out of shared memory' USING errcode = 'out_of_memory'; END$$\0"
    return Substitute(b"Q" + struct.pack(">I", 4 + len(query)) + query + data[end:])


def _mysql(label: str, data: bytes) -> Substitute | None:
    """Interrupt a statement. An interrupted GET_LOCK is no error: it returns NULL, as ELT does for the index 0."""
    if not _is_statement(label) or len(data) != 4 + int.from_bytes(data[:3], "little"):
        return None
    query, calls = _GET_LOCK.subn(b"ELT(0, ", data[4:])
    if not calls or not label.endswith(" get_lock"):
        error = struct.pack("<BH", 255, _MYSQL_INTERRUPTED) + b"#70100Query execution was interrupted"
        return Substitute(b"", len(error).to_bytes(3, "little") + b"\1" + error)
    if unnamed := _ONLY_GET_LOCK.search(data):  # the column is named after its expression
        query = query.rstrip(b"; \t\r\n") + b" AS `%b`" % unnamed[1][:255].replace(b"`", b"``")
    return Substitute(len(query).to_bytes(3, "little") + b"\0" + query)


def _http1(label: str, data: bytes) -> Substitute | None:
    method = label.partition(" ")[0]
    if not data.startswith(method.encode()) or _STALE_READ.match(data):
        return None
    head = data.partition(b"\r\n\r\n")[0]
    return _http_reply(method, *next(reply for server, reply in _HTTP_ERRORS.items() if re.search(server, head)))


def gateway_page(label: str) -> Substitute | None:
    """Return a gateway's error page for a request that has a `substitute`; None unless it is an HTTP request."""
    method, is_http, _ = label.partition(" /")
    return _http_reply(method, HTTPStatus.BAD_GATEWAY, "text/html", _ERROR_PAGE) if is_http else None


def _http_reply(method: str, status: int, kind: str, body: str) -> Substitute:
    lines = f"HTTP/1.1 {status} {HTTPStatus(status).phrase}", "Connection: close", f"Content-Type: {kind}"
    reply = "\r\n".join((*lines, f"Content-Length: {len(body)}", "", "" if method == "HEAD" else body))
    return Substitute(b"", reply.encode(), last=True)


def _grpc(_label: str, data: bytes, *, mid_stream: bool = False) -> Substitute | None:
    size, kind, _, stream = struct.unpack_from(">IBBI", b"\0" + data)
    if kind != 0 or len(data) < 9 + size:  # plain HTTP/2 requests are their headers, which cannot be left out
        return None

    def frame(kind: int, flags: int, payload: bytes) -> bytes:
        return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload

    head = {} if mid_stream else {":status": "200", "content-type": "application/grpc"}
    fields = {**head, "grpc-status": str(_GRPC_UNAVAILABLE)}
    # Never indexed, so that the client's header table stays in step with the server's.
    block = hpack.Encoder().encode([(*field, True) for field in {**fields, "grpc-message": _NO_LEADER}.items()])
    cancel, last_headers = frame(3, 0, struct.pack(">I", 8)), frame(1, 0x5, block)
    return Substitute(cancel + data[9 + size :], last_headers)


def _zookeeper(label: str, data: bytes) -> Substitute | None:
    size, xid = struct.unpack_from(">Ii", data)
    if label not in _NEED_PERMISSION or xid <= 0 or len(data) < 4 + size:
        return None
    return Substitute(data[4 + size :], struct.pack(">Iiqi", 16, xid, -1, _ZOOKEEPER_NO_AUTH))


def _mongodb(label: str, data: bytes) -> Substitute | None:
    size, number, _, opcode = struct.unpack_from("<iiii", data)
    if opcode != _OP_MSG or len(data) < size or label in ("hello", "commitTransaction", "abortTransaction"):
        return None
    fields = b"\1ok\0" + struct.pack("<d", 0) + b"\x10code\0" + struct.pack("<i", _MONGODB_INTERRUPTED)
    fields += _bson_text(b"errmsg", b"operation was interrupted") + _bson_text(b"codeName", b"Interrupted")
    return Substitute(_mongodb_abort(data[:size]) + data[size:], _op_msg(fields, answers=number))


def _mongodb_abort(request: bytes) -> bytes:
    """Return an unanswered command that aborts the request's transaction, as its failure would; b"" if it has none."""
    _, named, rest = request.rpartition(_SESSION)
    if not named or _NO_AUTOCOMMIT not in request:
        return b""
    session = _SESSION + rest[: int.from_bytes(rest[:4], "little")]
    shared = b"".join(field for one in _OF_TRANSACTION for field in re.findall(one, request, re.DOTALL)[-1:])
    command = b"\x10abortTransaction\0\1\0\0\0" + _bson_text(b"$db", b"admin")
    return _op_msg(command + session + _NO_AUTOCOMMIT + shared, flags=_MORE_TO_COME)


def _bson_text(name: bytes, text: bytes) -> bytes:
    return b"\2%b\0%b%b\0" % (name, struct.pack("<i", len(text) + 1), text)


def _op_msg(fields: bytes, *, answers: int = 0, flags: int = 0) -> bytes:
    """Return a message with one section: a BSON document."""
    return struct.pack("<iiiiIxi", len(fields) + 26, 0, answers, _OP_MSG, flags, len(fields) + 5) + fields + b"\0"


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
