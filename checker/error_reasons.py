"""Classifies why a call did not succeed. Claims read `Operation.reason`, and never the wording of an error.

A completion states its reason as a code in `value.reason`, which leaves its `error` free for people. Without one, the
reason follows from the reserved spellings below, so that earlier histories keep their verdicts. The three observations
of a lock's state are always the `error` itself, because the numpy engine and the verifier read them there.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from functools import lru_cache
from typing import Any

#: The field of a completion's value that holds the code of its `Reason`.
REASON = "reason"
#: Set in the value of a call that raised an exception which the adapter declares as part of normal operation.
EXPECTED = "expected"
#: Set in the value of an acquire that raised an exception, if the adapter declares no exceptions at all.
DECLARES_NONE = "declares_none"

HELD, NOT_HELD, STALE_TOKEN = "held", "not-held", "stale-token"
TIMEOUT = "timeout"
GAVE_UP = "gave up"
CANCELLED = "cancelled"
STEPPED_DOWN = "stepped down"
UNENDING = "no-end"
ABANDONED = "abandoned"
ENDED = "the process ended"
NOT_CONNECTED = "not-connected"
UNABLE = "unable"
DROPPED = "its lock object was dropped"
PROCESS_GONE = "its process is gone"
KILLED, DIED, REQUEST_LOST, REPLY_LOST = "killed", "died", "request-lost", "reply-lost"
#: Prefixes, followed by the limit and by the exception.
NO_ANSWER, RAISED = "no answer within ", "raised "


class Reason(StrEnum):
    HELD = "held"
    NOT_HELD = "not-held"
    STALE_TOKEN = "stale-token"
    #: As `fail`, the service refused after the wait ran out. As `info`, the client stopped waiting for a reply.
    TIMEOUT = "timeout"
    #: A waiter reached its limit. It may have held the lock briefly.
    GAVE_UP = "gave-up"
    CANCELLED = "cancelled"
    #: An elected leader that cannot resign has stopped, and leaves its lease to expire.
    STEPPED_DOWN = "stepped-down"
    #: A library's call outlasted its limit, and its process is replaced.
    NO_ANSWER = "no-answer"
    #: A system's own client ignored its timeout.
    UNENDING = "no-end"
    #: The call was still open when the workload ended.
    ABANDONED = "abandoned"
    RAISED = "raised"
    #: The client's process exited by itself, at some time after its last event.
    ENDED = "process-ended"
    #: The call was never sent.
    NOT_CONNECTED = "not-connected"
    #: The workload or the testbed caused the outcome, so it says nothing about the lock.
    STAGED = "staged"
    OTHER = "other"


_OBSERVATIONS = {HELD: Reason.HELD, NOT_HELD: Reason.NOT_HELD, STALE_TOKEN: Reason.STALE_TOKEN}
_CODES = {reason.value: reason for reason in Reason if reason not in _OBSERVATIONS.values()}

#: The reserved errors, and the reserved beginnings of errors.
SPELLINGS: Mapping[str, Reason] = {
    **_OBSERVATIONS,
    TIMEOUT: Reason.TIMEOUT,
    **dict.fromkeys((GAVE_UP, "gave-up"), Reason.GAVE_UP),
    CANCELLED: Reason.CANCELLED,
    STEPPED_DOWN: Reason.STEPPED_DOWN,
    UNENDING: Reason.UNENDING,
    ABANDONED: Reason.ABANDONED,
    ENDED: Reason.ENDED,
    NOT_CONNECTED: Reason.NOT_CONNECTED,
    **dict.fromkeys((UNABLE, PROCESS_GONE, DROPPED, KILLED, DIED, REQUEST_LOST, REPLY_LOST), Reason.STAGED),
}
PREFIXES: Mapping[str, Reason] = {NO_ANSWER: Reason.NO_ANSWER, RAISED: Reason.RAISED}


def reason_of(error: str | None, value: Mapping[str, Any] | None = None) -> Reason | None:
    """Return the reason of an unsuccessful completion with this `error` and `value`; None if it states none."""
    if error in _OBSERVATIONS:
        return _OBSERVATIONS[error]
    code = None if value is None else value.get(REASON)
    if isinstance(code, str) and code in _CODES:
        return _CODES[code]
    return None if error is None else _spelled(error)


@lru_cache(maxsize=1024)  # a history repeats a few errors many times
def _spelled(error: str) -> Reason:
    if error in SPELLINGS:
        return SPELLINGS[error]
    return next((reason for prefix, reason in PREFIXES.items() if error.startswith(prefix)), Reason.OTHER)
