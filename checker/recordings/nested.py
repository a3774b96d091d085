"""Reentrant locks: one grant, from the outermost acquire to its release. In a history, who asks again has given up.

A watched lock remembers one grant for each caller, so the release of an outer one names none. Such a release may also
be a stray one, or clear a lock for somebody else. To take it for an outer one would make up a time of work. So calls
are changed only on keys where each such release closes a nesting.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from checker.recordings.calls import Call
from checker.timeline import NANOSECONDS


def outermost(calls: Sequence[Call]) -> list[Call]:
    """`calls` are in the order in which each caller made them."""
    held: dict[tuple[int, int, str], list[Call]] = {}
    given_back = {call.grant for call in calls if call.f == "release"}
    within: dict[str | None, list[str | None]] = {}
    named: dict[int, str | None] = {}
    unclear: set[str] = set()
    for at, call in enumerate(calls):
        own = held.setdefault((call.writer, call.by, call.key), [])
        if call.f == "acquire":
            own += [call] if call.outcome == "ok" else []
            continue
        if call.grant is None:
            if call.outcome != "ok" or not own or own[-1].grant not in within:
                unclear.add(call.key)
                continue
            named[at] = own[-1].grant
        elif not own or own[-1].grant != call.grant:
            continue
        inner = own.pop()
        if own and own[-1].grant not in given_back and _lasts(own[-1], inner):
            within.setdefault(own[-1].grant, []).append(inner.grant)
    named = {at: grant for at, grant in named.items() if calls[at].key not in unclear}
    nested = {grant for outer in named.values() for grant in within[outer]}
    whole = (replace(call, grant=named[at]) if at in named else call for at, call in enumerate(calls))
    return [call for call in whole if call.grant not in nested]


def _lasts(outer: Call, inner: Call) -> bool:
    """Who gets a lock again after its lease has waited for it like anybody else."""
    return outer.lease_s is None or (inner.ended or inner.began) - outer.began < outer.lease_s * NANOSECONDS
