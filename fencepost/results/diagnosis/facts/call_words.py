"""Words a call and its answer, as in "client 1 acquires for 3 s, through n2: granted, token 7"."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence

from checker import error_reasons
from checker.history import Operation
from checker.operations import LOST, UNCONFIRMED, UNLIMITED, confirms_hold, is_shared, thread_of
from checker.run_warnings import ERROR_LENGTH_MAX
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster

_VERBS = {LOST: "check"}
_SUCCESSES = {"acquire": "granted", "release": "released", "renew": "renewed", "write": "accepted", LOST: "lost"}
_ERRORS = {
    error_reasons.HELD: "refused",
    error_reasons.NOT_HELD: "not the holder",
    error_reasons.STALE_TOKEN: "rejected as stale",
    **dict.fromkeys((error_reasons.GAVE_UP, "gave-up"), "gave up"),
    **dict.fromkeys((error_reasons.KILLED, error_reasons.DIED), "died without a release"),
}
#: How a call was made, by the field of its value.
_USAGE = {
    "reuse": "with its earlier lock object",
    "raises": "after an exception",
    "drops": "by dropping its lock object",
}


def request(calls: Sequence[Operation], cluster: Cluster, *, with_key: bool = False, with_thread: bool = True) -> str:
    """Return who made these calls of one kind, with the options that all of them have."""
    first = calls[0]
    clients = sorted({cluster.timeline.client(call.process) for call in calls})
    verb = _VERBS.get(first.f, first.f)
    if all(is_death(call) for call in calls):
        verb = "end"
    who = f"client{'s' * (len(clients) > 1)} {', '.join(map(str, clients))}"
    of_each = [[*_options(call, cluster), *(_caller(call) if with_thread else ())] for call in calls]
    options = [option for option in of_each[0] if all(option in own for own in of_each)]
    if nodes := {cluster.named(node) for call in calls if (node := cluster.contact(call))}:
        if cluster.pinned:
            options.append(f"through {wording.listed(nodes)}")
        else:  # the adapter was given this node, and its driver may have chosen another
            who += f" of {wording.listed(nodes)}"
    what = f" {first.key}" if with_key else " its lock" * (verb == "check")
    return f"{who} {verb}{'s' * (len(clients) == 1)}{what} {', '.join(options)}".rstrip()


def is_death(call: Operation) -> bool:
    """Return whether a call only stands for the death of a holder, which a history records as a release."""
    return call.f == "release" and call.error in (error_reasons.KILLED, error_reasons.DIED)


def _ignores_lease(cluster: Cluster) -> bool:
    """Return whether the lock does not end after the lease that a call asks for."""
    return cluster.promises is not None and cluster.promises.lease in ("never", "session")


def _options(call: Operation, cluster: Cluster) -> Iterator[str]:
    value = call.value
    if call.end == call.index:
        yield "in a callback"
    if is_shared(call):
        yield "in shared mode"
    if call.f not in ("acquire", "inspect", "read") and call.token is not None:
        yield f"with token {call.token}"
    if call.lease_ns and not _ignores_lease(cluster):
        yield f"for {call.lease_ns / 1e9:g} s"
    if isinstance(wait_ms := value.get("wait_ms"), int | float) and wait_ms:
        yield "waiting without a limit" if wait_ms == UNLIMITED else f"waiting up to {wait_ms / 1000:g} s"
    yield from (words for field, words in _USAGE.items() if value.get(field))


def _caller(call: Operation) -> Iterator[str]:
    child, thread = thread_of(call)
    if child:
        yield "in a forked child"
    if thread:
        yield f"in thread {thread}"
    if call.value.get("instance"):
        yield "with another instance"


def result(call: Operation, cluster: Cluster) -> str:
    """Return how a call ended. If its client chooses its own node, name the one that must have answered."""
    is_answer = call.outcome != "info" and call.f != LOST  # a client may answer a check by itself
    server = cluster.server(call) if is_answer and cluster.size > 1 and cluster.roams else None
    return outcome(call) + (f", by {cluster.named(server)}" if server else "")


def outcome(call: Operation) -> str:
    if confirms_hold(call):
        return "still held"
    if (call.f, call.outcome, call.error) == ("acquire", "fail", error_reasons.TIMEOUT):
        return "refused after its wait"
    if call.outcome != "ok":
        ending = "failed" if call.outcome == "fail" else "outcome unknown"
        if (drawn := late_token(call)) is not None:
            ending += f" after it had got token {drawn}"
        return _ERRORS.get(call.error or "") or f"{ending}, {error(call)}"
    if call.f == "inspect":
        return "free" if call.token is None else f"held with token {call.token}"
    if call.completion is not None and UNCONFIRMED in (call.completion.value or {}):
        return "returned"
    token = f", token {call.token}" if call.f in ("acquire", "read") and call.token is not None else ""
    return _SUCCESSES.get(call.f, "answered") + token


def late_token(call: Operation) -> int | None:
    """Return the token of a grant that a client saw, although its acquire then did not succeed."""
    return (call.completion.value or {}).get("token") if call.completion and call.outcome != "ok" else None


def error(call: Operation) -> str:
    return textwrap.shorten(call.error or "no answer", ERROR_LENGTH_MAX, placeholder=" ...")
