"""What the labels of a request and of its reply show about its effect on a lock. Of most, they show nothing."""

from __future__ import annotations

import re

from cluster.libraries.runtime.file_operations import DONE, READS, STORES
from cluster.wire.log import Record

#: The labels of replies that report a failure of the request, rather than the state of a lock.
ERROR = re.compile(r"error\b.*|5\d\d|40[013]|429")
#: Replies that say that a request changed nothing.
_NO_EFFECT = ("0", "nil", "false", "EAGAIN", "EEXIST", "ENOENT")
#: These count only the members that they added, so their reply is 0 after an overwrite too.
_UPSERTS = ("HSET", "ZADD")
#: Requests that cannot change a lock.
_READ = re.compile(r"(H?GET|H?EXISTS|P?TTL|[HL]LEN|[SZ]CARD|ZCOUNT|WATCH|SCRIPT|find|exists|getData|getChildren)\b.*")
#: Requests that can store an owner's name.
_STORE = re.compile(
    r"(P?SET(NX|EX)?|GETSET|HM?SET(NX)?|[SZ]ADD|EXEC|EVAL(SHA)?|FCALL|INSERT|UPDATE|REPLACE|PUT|PATCH|POST"
    r"|insert|update|findAndModify|create|setData)\b.*"
)


def is_read(request: Record) -> bool:
    return request.label.partition(" ")[0] in READS if request.file else bool(_READ.fullmatch(request.label))


def is_declined(request: Record, reply: str | None) -> bool:
    return reply in _NO_EFFECT and request.label not in _UPSERTS


def has_stored(request: Record, reply: str | None) -> bool:
    """Return whether a request can store an owner's name, and was not refused. A file must be one of the lock's."""
    if request.file:
        call, _, file = request.label.partition(" ")
        return call in ("create", "mkdir", *STORES) and "KEY" in file and reply == DONE
    refused = reply is None or is_declined(request, reply) or ERROR.fullmatch(reply) or reply in ("404", "409", "412")
    return bool(_STORE.fullmatch(request.label)) and not refused
