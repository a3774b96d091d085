"""Derives from the operations on a key the intervals in which each client believed that it held the lock.

A client stops holding the lock when it invokes a release, unless the reply says that the release had no effect. It also
stops when it learns that the lock is lost. A client that crashed may have stopped right after its last reply.

A holder's failed second acquire changes nothing, and neither does another thread's failed release. A successful second
acquire is reentrant: the outer `Hold` ends there, and the inner one lasts until both are released. So the holds of one
owner never overlap.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any

import msgspec

from checker.error_reasons import Reason
from checker.lock.lease_constraints import lease_of
from checker.lock.token_order_exclusion import NEVER, START, Hold, Moment
from checker.operations import LOST, OPEN, Operation, is_shared, thread_of

#: Operations that show the token of a grant when they are `ok`.
PROOFS = ("acquire", "release", "renew", "inspect")
#: In a call's value: its library allows it from another thread than the one that acquired the grant.
HANDOVER = "handover"


def _never(_: Operation) -> Moment:
    return NEVER


class LeaseTerms(msgspec.Struct, frozen=True):
    """The rules for how long an unreleased grant must last.

    It lasts for its lease, within `clock_error`, or forever if `endless` is set. `ends` returns the first moment at
    which a fault may have ended a grant.

    A client may acquire a key again and never release its first grant. Before the history position `nests_until`, that
    counts as a reentrant acquire, and the first grant stays in force. From there on, the first grant counts as
    abandoned.
    """

    clock_error: float = 0.0
    endless: bool = False
    ends: Callable[[Operation], Moment] = _never
    nests_until: int = 0


def by_token(operations: Sequence[Operation], terms: LeaseTerms) -> tuple[list[Hold], bool]:
    """Return a key's grants sorted by token, and whether their times are consistent with that order."""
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
    of_grants = _holds(operations, lambda grant: () if grant.token is None else moves.get(grant.token, ()), terms)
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
        hold = of_grants[place]
        in_order = in_order and hold.asked < end
        latest = max(latest, hold.asked)
        holds.append(hold._replace(shown=end, proof=proof))
    return holds, in_order


_BY_TOKEN = frozenset((*PROOFS, LOST))


def by_time(operations: Sequence[Operation], terms: LeaseTerms) -> list[Hold]:
    """Return a `Hold` for each successful acquire of a key, ignoring tokens."""
    used = calls_by_grant(operations)
    holds = _holds(operations, lambda grant: used[grant.index], terms)
    return [hold for place, hold in holds.items() if operations[place].settled is None]


def calls_by_grant(
    operations: Sequence[Operation], functions: Collection[str] = ("release", "renew", LOST)
) -> dict[int, list[Operation]]:
    """Map the position of each successful acquire to the calls, such as releases and renewals, that use its grant.

    A call identifies its grant by handle or token. A call with neither uses the most recent grant that its process
    still holds or, if there is none, the last one that it held.
    """
    operations = [one for one in operations if one.f != "acquire" or one.outcome == "ok"]
    named: dict[tuple[str, Any], list[Operation]] = {}
    found: dict[int, list[Operation]] = {}
    for one in operations:
        if one.f == "acquire":
            found[one.index] = []
            for name in _names(one.token, None if one.completion is None else one.completion.value):
                named.setdefault(name, []).append(one)
    last: dict[int, Operation] = {}
    held: dict[int, list[Operation]] = {}
    for one in operations:
        stack = held.setdefault(one.process, [])
        if one.f == "acquire":
            last[one.process] = one
            stack.append(one)
        elif one.f in functions or one.f == "release":
            names = _names(one.token, one.value)
            grants = next((named[name] for name in names if name in named), [])
            if not names and one.process in last:
                grants = stack[-1:] or [last[one.process]]
            if len(grants) > 1:
                # A token that was granted twice means an earlier grant, the client's own, and the innermost one.
                grants = [grant for grant in grants if grant.index < one.index] or grants
                grants = [grant for grant in grants if grant.process == one.process] or grants
                if one.f == "release" and stack and stack[-1] in grants:
                    grants = stack[-1:]
            if stack and stack[-1] in grants and _releases(one) and thread_of(one) == thread_of(stack[-1]):
                stack.pop()
            for grant in grants if one.f in functions else ():
                found[grant.index].append(one)
    return found


def reentries(operations: Sequence[Operation]) -> set[int]:
    """Return the history positions of the reentrant acquires.

    Such an acquire returns a token that its thread already holds, and completes before that outer grant is released.
    """
    grants = [one for one in operations if one.f == "acquire" and one.token is not None]
    if len({one.token for one in grants}) == len(grants):
        return set()
    releases = calls_by_grant(operations, ("release",))
    outermost: dict[tuple[object, ...], int] = {}
    found = set()
    for one in grants:
        outer = outermost.setdefault((one.process, thread_of(one), one.token), one.index)
        if outer != one.index and releases[outer] and releases[outer][0].index > one.end:
            found.add(one.index)
    return found


def _names(token: int | None, value: dict[str, Any] | None) -> list[tuple[str, Any]]:
    handle = None if value is None else value.get("grant")
    return [*([] if handle is None else [("grant", str(handle))]), *([] if token is None else [("token", token)])]


def _holds(
    operations: Sequence[Operation], used: Callable[[Operation], Sequence[Operation]], terms: LeaseTerms
) -> dict[int, Hold]:
    """Map the index in `operations` of each successful acquire to the period in which its client held the lock.

    `used(acquire)` returns the calls that use that acquire's grant, such as its renewals and its release.
    """
    holds: dict[int, Hold] = {}
    latest: dict[tuple[object, ...], int] = {}
    for place, grant in enumerate(operations):
        if grant.f != "acquire" or grant.outcome != "ok":
            continue
        own = used(grant)
        hold = _hold(grant, place, own, terms)
        owner = grant.process, thread_of(grant)
        outer = holds.get(latest.get(owner, -1))
        if outer is not None and outer.given_up > hold.asked:
            earlier = operations[outer.grant]
            kept = any(map(_releases, used(earlier))) or (grant.index < terms.nests_until and not _bare_token(grant))
            handed_over = hold.asked
            if kept and _nested(earlier, grant, own):
                hold = _inside(outer, hold)
                # A lease may count from any moment of the inner call. Without one, the outer grant covers the call.
                handed_over = (hold.shown[0], hold.shown[1] - 1) if terms.endless else hold.asked
            holds[outer.grant] = outer._replace(given_up=min(outer.given_up, handed_over))
        holds[place], latest[owner] = hold, place
    return holds


def _nested(outer: Operation, inner: Operation, own: Sequence[Operation]) -> bool:
    """Return whether the grant `inner` is a reentrant acquire within `outer`.

    It is not if it has a new token: the service has then replaced the outer grant.
    """
    replaced = _bare_token(inner) and inner.token != outer.token
    return (
        not replaced
        and inner.settled is None
        and not any(_reports_loss(one) or one.reason is Reason.ENDED for one in own)
    )


def _bare_token(grant: Operation) -> bool:
    """Return whether the client knows the grant only by its token, and has no lock object for it."""
    return grant.token is not None and grant.completion is not None and "grant" not in (grant.completion.value or {})


def _inside(outer: Hold, inner: Hold) -> Hold:
    """Return the hold `inner` of a reentrant acquire, extended to the end of the enclosing hold `outer`.

    A write lock acquired inside a read lock is not extended.
    """
    until = outer.over(outer.asked)
    if until <= inner.given_up or (outer.shared and not inner.shared):
        return inner
    return inner._replace(given_up=until, shared=outer.shared)


def _hold(grant: Operation, place: int, own: Sequence[Operation], terms: LeaseTerms) -> Hold:
    asked, shown, shared = _invoked(grant), _completed(grant), is_shared(grant)
    if grant.settled is not None:
        return Hold(asked, shown, START, (), place, place, shared)
    own = [one for one in own if not is_stray(one, grant, own)]
    given_up = min(_given_up(grant, own), terms.ends(grant))
    if terms.endless:
        return Hold(asked, shown, given_up, (), place, place, shared)
    moves = [one for one in own if one.f != LOST and one.outcome != "fail"]
    lease = lease_of(grant, moves, terms.clock_error)
    moments = {one.index: _invoked(one) for one in (grant, *moves)}
    if lease.released < OPEN:
        given_up = min(given_up, moments[lease.released])
    leases = tuple((moments[begins], length) for begins, length in lease.ends)
    return Hold(asked, shown, given_up, leases, place, place, shared)


def is_handed_over(call: Operation) -> bool:
    """Return whether another thread than the holder made the call, as its library allows."""
    return call.value.get(HANDOVER) is True


def is_stray(call: Operation, grant: Operation, own: Sequence[Operation]) -> bool:
    """Return whether the call is a failed release by a thread other than the holder. `own` are the grant's calls."""
    if call.f != "release" or is_handed_over(call):
        return False
    if thread_of(call) != thread_of(grant):
        return call.outcome == "fail" or call.reason is Reason.RAISED
    # After an unknown outcome the holder itself goes on under another process number, and never returns to the old one.
    foreign = call.outcome == "fail" and call.process != grant.process
    return foreign and any(one.process == grant.process and one.index > call.index for one in own)


def _given_up(grant: Operation, own: Iterable[Operation]) -> Moment:
    given_up = NEVER
    heard = _completed(grant)
    for one in own:
        if one.reason is Reason.ENDED and given_up == NEVER:
            return heard
        if one.completion is not None:
            heard = max(heard, _completed(one))
        if _releases(one):
            given_up = min(given_up, _invoked(one))
        elif _reports_loss(one):
            given_up = min(given_up, _completed(one))
    return given_up


def _releases(call: Operation) -> bool:
    return call.f == "release" and (call.outcome != "fail" or call.error == "not-held")


def _reports_loss(call: Operation) -> bool:
    if call.f == LOST:
        return call.outcome == "ok"
    return call.f == "renew" and call.outcome == "fail" and call.error == "not-held"


def _invoked(one: Operation) -> Moment:
    return one.invoke.time, one.index


def _completed(one: Operation) -> Moment:
    assert one.completion is not None
    return one.completion.time, one.end
