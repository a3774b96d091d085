"""What the labels of a request and of its reply say about its effect on a lock, in every protocol and on files.

Labels have no arguments, so the effect is often unknown: etcd and Consul refuse a write with the status 200. A request
counts as a write unless its labels say otherwise.
"""

from __future__ import annotations

import re

from cluster.libraries.runtime import file_operations
from cluster.wire.decoder_interface import NO_CHANGE
from cluster.wire.log import Record

#: These follow a release without changing the lock.
AFTERMATH = ("PUBLISH", "NOTIFY", "COMMIT", "UNWATCH", "quit")
#: These replace a key's value, and so its owner. Their reply is "OK" only if they did.
OVERWRITES = ("SET", "SETEX", "PSETEX")
#: Requests that create a lease that exists apart from any lock.
NEW_LEASE = re.compile(r"lease/?grant|session/create", re.IGNORECASE)
#: The file operations after which a name no longer leads to its file.
_REMOVALS = ("unlink", "rename", "rmdir")
#: The labels of replies that report a failure of the request, rather than the state of a lock.
_ERROR = re.compile(r"error\b.*|5\d\d|40[013]|429")
#: Replies that say that a request changed nothing. The errors are those for a duplicate key.
_NO_EFFECT = (
    *("0", "nil", "false", NO_CHANGE, "409", "412", "NodeExists", "NoNode", "BadVersion"),
    *("error 23505", "error 1062", "error 11000", "EAGAIN", "EEXIST", "ENOENT"),
)
#: These count only some of their changes, so their reply can be 0 after a write.
_UPSERTS = ("HSET", "ZADD", "WITH")
#: Requests that cannot change a lock.
_READ = re.compile(
    r"(H?GET|HGETALL|MGET|H?EXISTS|P?TTL|[HL]LEN|[SZ]CARD|ZCOUNT|ZSCORE|ZRANK|[LZ]RANGE|SISMEMBER|WATCH|SCRIPT|HEAD"
    r"|SELECT (pg_locks|is_used_lock|is_free_lock)|SHOW|POST /v3\w*/kv/range|KV/Range"
    r"|find|count|exists|getData|getChildren)\b.*"
)
#: Requests that prepare a connection, a transaction or a wait.
_PREPARATION = re.compile(
    r"AUTH|TIME|MULTI|BEGIN|START|ROLLBACK|LISTEN|P?(UN)?SUBSCRIBE|Watch/Watch|login|connect|prepare|sync|close .*"
)
#: Requests that can store an owner's name.
_STORE = re.compile(
    r"(P?SET(NX|EX)?|GETSET|HM?SET(NX)?|[SZ]ADD|EXEC|EVAL(SHA)?|FCALL|INSERT|UPDATE|REPLACE|PUT|PATCH|POST"
    r"|insert|update|findAndModify|create|setData)\b.*"
)
#: Requests that take and free a lock which belongs to its connection.
_SESSION_LOCK = re.compile(r"\w+ (pg_(try_)?advisory_lock(_shared)?|get_lock)")
_SESSION_UNLOCK = re.compile(r"\w+ (pg_advisory_unlock(_shared|_all)?|release_lock|release_all_locks)")
#: The author of a script chooses what its replies mean.
_SCRIPT = re.compile(r"(EVAL|FCALL)\w*\b.*")


def verb(request: Record) -> str:
    return request.label.partition(" ")[0]


def file_name(request: Record) -> str:
    return request.label.partition(" ")[2]


def is_read(request: Record) -> bool:
    return verb(request) in file_operations.READS if request.file else bool(_READ.fullmatch(request.label))


def prepares(request: Record) -> bool:
    return bool(_PREPARATION.fullmatch(request.label))


def may_write(request: Record) -> bool:
    """Return whether a request can take, change or free a lock, whatever its reply."""
    incidental = request.label in AFTERMATH or prepares(request) or NEW_LEASE.search(request.label)
    return not incidental and not is_read(request)


def is_script(request: Record) -> bool:
    return bool(_SCRIPT.fullmatch(request.label))


def takes_session_lock(request: Record) -> bool:
    return not request.file and bool(_SESSION_LOCK.fullmatch(request.label))


def frees_session_lock(request: Record) -> bool:
    return not request.file and bool(_SESSION_UNLOCK.fullmatch(request.label))


def frees_kernel_lock(request: Record) -> bool:
    return request.file and verb(request) in ("unlock", "close")


def is_removal(request: Record) -> bool:
    return request.file and verb(request) in _REMOVALS


def deletes(request: Record) -> bool:
    return is_removal(request) or verb(request) in ("DEL", "UNLINK", "GETDEL", "DELETE", "delete")


def takes_kernel_lock(request: Record) -> bool:
    return request.file and verb(request) in file_operations.LOCKS


def is_declined(request: Record, reply: str | None) -> bool:
    return reply in _NO_EFFECT and request.label not in _UPSERTS


def shows_change(request: Record, reply: str | None) -> bool:
    """Return whether a reply says that its request changed something. A status such as 200 does not."""
    is_done = reply in ("1", "OK", "ok", file_operations.DONE) or (request.label, reply) == ("UPDATE", "rows")
    return may_write(request) and verb(request) != "SELECT" and is_done


def is_error(reply: str | None) -> bool:
    return bool(_ERROR.fullmatch(reply or ""))


def has_stored(request: Record, reply: str) -> bool:
    """Return whether a request can store an owner's name, and was not refused. A file must be one of the lock's."""
    if request.file:
        stores = verb(request) in ("create", "mkdir", *file_operations.STORES)
        return stores and "KEY" in file_name(request) and reply == file_operations.DONE
    refused = reply == "404" or is_declined(request, reply) or is_error(reply)
    return bool(_STORE.fullmatch(request.label)) and not refused
