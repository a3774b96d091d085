"""Recognizes a client that let its session end, because it sent nothing to keep it alive."""

from __future__ import annotations

from itertools import pairwise
from typing import NamedTuple

from checker.error_reasons import Reason
from checker.history import Operation
from checker.operations import LOST
from checker.timeline import NANOSECONDS
from fencepost.results import request_effects
from fencepost.results.diagnosis.blame import Blame
from nemesis.faults.clients import client_name


class Silence(NamedTuple):
    """A client sent no request for longer than its session lasts. With `held`, it had a lock meanwhile."""

    client: int
    seconds: float
    session_s: float
    held: bool


def find(blame: Blame) -> Silence | None:
    """Return the silence after which a client's lock was gone, or its calls raised, in a run without faults."""
    session_s = blame.promises.session_timeout_s if blame.promises else None
    if session_s is None or blame.faults or blame.on_files or blame.interventions:
        return None
    grant, last = _lost_grant(blame), blame.cited[-1]
    if grant is None and last.reason is not Reason.RAISED:
        return None
    client = blame.client(grant or last)
    own = [one for one in blame.wire if (one.kind, one.client) == ("request", client_name(client))]
    # An open connection keeps such a lock without any request.
    if any(map(request_effects.takes_session_lock, own)) or any(one.kind == "truncated" for one in blame.wire):
        return None
    calls = (call for call in blame.history.operations if blame.client(call) == client and call.outcome == "ok")
    since_ns = max((call.invoke.time for call in calls if call.index <= (grant or last).index), default=0)
    times = [request.time for request in own if since_ns <= request.time <= last.last_time]
    longest_s = max((end - start for start, end in pairwise([*times, last.last_time])), default=0) / NANOSECONDS
    return Silence(client, longest_s, session_s, grant is not None) if longest_s > session_s else None


def _lost_grant(blame: Blame) -> Operation | None:
    if blame.overlap is not None:
        return None if blame.unwritten_grant else blame.overlap[0]
    last = blame.cited[-1]
    if last.reason is not Reason.NOT_HELD and (last.f, last.outcome) != (LOST, "ok"):
        return None
    return next((grant for grant in reversed(blame.grants) if blame.client(grant) == blame.client(last)), None)
