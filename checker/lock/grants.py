"""From the operations of a key to its grants: from when until when each was in force, as its client was told.

A client believes in its lock until it gives it up: at the invoke of a release, whatever the answer, unless the answer
says that nothing happened; at the end of a renewal that was refused since the lock was lost, or of any word that it
is; and when it asks for the same key again. One whose process ended by itself believes in nothing from then on, which
may be as early as it was heard of last.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any

import msgspec

from checker.lock.holds import NEVER, START, Hold, Moment
from checker.lock.timed import lease_of
from checker.operations import ENDED, LOST, OPEN, Operation, is_shared

#: Operations that show the token of a grant when they are `ok`.
PROOFS = ("acquire", "release", "renew", "inspect")


def _never(_: Operation) -> Moment:
    return NEVER


class Terms(msgspec.Struct, frozen=True):
    """How long a lock lasts that nobody gives up: its lease, as clocks measure it that err by `clock_error` at most;
    or, where it is `endless`, for ever. `ends` says of a grant when something ended it that it need not outlive."""

    clock_error: float = 0.0
    endless: bool = False
    ends: Callable[[Operation], Moment] = _never


def by_token(operations: Sequence[Operation], terms: Terms) -> tuple[list[Hold], bool]:
    """All tokens that the history of a key shows, in their order, and whether they can have been granted in it. The
    operations of a hold are named by their places."""
    shown: dict[int, int] = {}
    granted: dict[int, int] = {}
    moves: dict[int, list[Operation]] = {}
    twice = nameless = False
    for place, one in enumerate(operations):
        token = one.token
        if token is None or one.f not in _BY_TOKEN:
            nameless = nameless or (one.f == "acquire" and one.outcome == "ok")
            continue
        if one.f != "acquire" and one.f != "inspect":
            moves.setdefault(token, []).append(one)
        if one.outcome != "ok" or one.f == LOST:
            continue
        if token not in shown or one.end < operations[shown[token]].end:
            shown[token] = place
        if one.f == "acquire":
            twice = twice or token in granted
            granted[token] = place
    again = _asked_again(operations)
    holds = []
    latest = START
    in_order = not (twice or nameless)
    for token in sorted(shown):
        proof = shown[token]
        end = _completed(operations[proof])
        in_order = in_order and latest < end
        if token not in granted:
            holds.append(Hold(START, end, START, (), -1, proof))
            continue
        place = granted[token]
        hold = _hold(operations[place], moves.get(token, ()), again, terms)
        in_order = in_order and hold.asked < end
        latest = max(latest, hold.asked)
        holds.append(hold._replace(shown=end, grant=place, proof=proof))
    return holds, in_order


_BY_TOKEN = frozenset((*PROOFS, LOST))


def by_time(operations: Sequence[Operation], terms: Terms) -> list[Hold]:
    """The grants that clients were told of, whatever their tokens; named by the places of their acquires."""
    again = _asked_again(operations)
    used = uses(operations)
    return [
        _hold(grant, used[grant.index], again, terms)._replace(grant=place, proof=place, shared=is_shared(grant))
        for place, grant in enumerate(operations)
        if grant.f == "acquire" and grant.outcome == "ok" and grant.settled is None
    ]


def uses(
    operations: Sequence[Operation], functions: Collection[str] = ("release", "renew", LOST)
) -> dict[int, list[Operation]]:
    """What was done with each grant, by the position of its acquire: with its handle or token, if the operation names
    one, else with the last one that the process got."""
    named: dict[tuple[str, Any], list[Operation]] = {}
    found: dict[int, list[Operation]] = {}
    for one in operations:
        if one.f == "acquire" and one.outcome == "ok":
            found[one.index] = []
            for name in _names(one.token, None if one.completion is None else one.completion.value):
                named.setdefault(name, []).append(one)
    last: dict[int, Operation] = {}
    for one in operations:
        if one.f == "acquire" and one.outcome == "ok":
            last[one.process] = one
        elif one.f in functions:
            names = _names(one.token, one.value)
            grants = [grant for name in names for grant in named.get(name, ())]
            if not names and one.process in last:
                grants = [last[one.process]]
            # Where one token was granted twice, it is one that was asked for before, and the client's own.
            grants = [grant for grant in grants if grant.index < one.index] or grants
            for grant in [grant for grant in grants if grant.process == one.process] or grants:
                found[grant.index].append(one)
    return found


def _names(token: int | None, value: dict[str, Any] | None) -> list[tuple[str, Any]]:
    if token is not None:
        return [("token", token)]
    handle = None if value is None else value.get("grant")
    return [] if handle is None else [("grant", str(handle))]


def _hold(grant: Operation, own: Sequence[Operation], again: dict[int, Moment], terms: Terms) -> Hold:
    """From what was done with a grant, in the order of invokes."""
    asked, shown = _invoked(grant), _completed(grant)
    given_up = min(_given_up(grant, own, again), terms.ends(grant))
    if grant.settled is not None:
        return Hold(asked, shown, START, (), -1, -1)
    if terms.endless:
        return Hold(asked, shown, given_up, (), -1, -1)
    moves = [one for one in own if one.f != LOST and one.outcome != "fail"]
    lease = lease_of(grant, moves, terms.clock_error)
    moments = {one.index: _invoked(one) for one in (grant, *moves)}
    if lease.released < OPEN:
        given_up = min(given_up, moments[lease.released])
    leases = tuple((moments[begins], length) for begins, length in lease.ends)
    return Hold(asked, shown, given_up, leases, -1, -1)


def _given_up(grant: Operation, own: Iterable[Operation], again: dict[int, Moment]) -> Moment:
    given_up = again.get(grant.index, NEVER)
    heard = _completed(grant)
    for one in own:
        lost = one.outcome == "fail" and one.error == "not-held"
        if one.error == ENDED and given_up == NEVER:
            return heard
        if one.completion is not None:
            heard = max(heard, _completed(one))
        if one.f == "release" and (one.outcome != "fail" or lost):
            given_up = min(given_up, _invoked(one))
        elif (one.f == "renew" and lost) or (one.f == LOST and one.outcome == "ok"):
            given_up = min(given_up, _completed(one))
    return given_up


def _asked_again(operations: Sequence[Operation]) -> dict[int, Moment]:
    """For each acquire, when its process asked for the same key again."""
    following: dict[int, Operation] = {}
    found: dict[int, Moment] = {}
    for one in reversed(operations):
        if one.f == "acquire":
            if one.process in following:
                found[one.index] = _invoked(following[one.process])
            following[one.process] = one
    return found


def _invoked(one: Operation) -> Moment:
    return one.invoke.time, one.index


def _completed(one: Operation) -> Moment:
    assert one.completion is not None
    return one.completion.time, one.end
