"""Verifies verdicts on `mutual-exclusion`: whether the grants of a key can have been in force one at a time.

It builds a schedule backwards in time. The last grant starts as late as possible, just before a client first observed
it. The previous grant must have ended by then, so unless it was given up, it started at least one lease earlier, and so
on. If a grant would have to start before it was requested, no schedule exists.

Tokens give the order of the grants. If the tokens are inconsistent, every order is considered: a grant may also be
placed earlier, provided that its lease can have expired before it was observed.

The proof of a violation cites a few acquires whose grants have no such schedule. For the last grant, it may instead
cite any operation that observed its token.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations
from typing import NamedTuple

from checker.history import OPEN, History, Operation
from checker.verifier import fault_intervals
from checker.verifier.certificate_format import Promises, Proof, Rejected
from checker.verifier.cycles import shows_token
from checker.verifier.time_model import Clock, Lease, unreliable

#: The most grants whose permutations are tried.
UNORDERED_MAX = 7
STATES_MAX = 100_000

UNPROVABLE = "mutual exclusion cannot be proved for histories with nested acquires or client threads"


class Grant(NamedTuple):
    """One grant of a key. Times are on the scale of `time_model.Clock`.

    `asked` is when it was requested, `shown` when a client observed it, and `given_up` when its holder stopped relying
    on it. `lease` is None if no lease was promised.
    """

    token: int | None
    asked: int
    shown: int
    given_up: int
    lease: Lease | None

    def granted_by(self, left: int) -> int:
        """Return the latest time at which this grant can have started if the next grant started at time `left`.

        Both times are on the scale of `time_model.Clock`.
        """
        latest = min(left, self.shown - 1)
        if self.lease is None or left >= self.given_up:
            return latest
        return min(latest, self.lease.granted_by(left))


def provable(history: History) -> bool:
    """Return whether every call comes from a client's main thread and no acquire is nested in another."""
    held: dict[tuple[str, int], set[int | None]] = {}
    for one in history.operations:
        if one.value.get("thread") or one.value.get("child"):
            return False
        tokens = held.setdefault((one.key, one.process), set())
        if one.f == "release" and _gave_up(one):
            tokens.discard(one.token)
        elif one.f == "acquire" and one.outcome == "ok" and one.completion is not None:
            if one.token in tokens or (tokens and "grant" in (one.completion.value or {})):
                return False
            tokens.add(one.token)
    return True


def verify(history: History, promises: Promises, proof: Proof) -> None:
    """Raise Rejected unless the verdict is proved."""
    if not provable(history):
        raise Rejected(UNPROVABLE)
    clock = Clock(history.events)
    if proof.verdict == "valid":
        for name, operations in history.by_key.items():
            for one in operations:
                if one.f == "acquire" and one.outcome == "ok" and one.lease_ns is None and one.settled is None:
                    raise Rejected(f"the lease of the acquire at {one.index} is unknown")
            if not _fits(clock.numbered(operations), clock, promises.clock_error):
                raise Rejected(f"key {name!r}: its grants overlap in every possible order")
        return
    by_index = {one.index: one for one in history.operations}
    named = [by_index[index] for index in dict.fromkeys(proof.operations) if index in by_index]
    if len(named) != len(proof.operations) or len(named) < 2 or len({one.key for one in named}) != 1:
        raise Rejected("the cited operations do not contradict each other")
    first, last = min(one.index for one in named), max(one.end for one in named)
    shown = list(_grants(clock.numbered(history.by_key[named[0].key]), clock, promises.clock_error))
    held = {one.invoke.index: grant for one, grant in shown}
    seen = {one.token for one in named if one.f != "acquire"}
    if any(one.index not in held or (one.f == "acquire" and one.token in seen) for one in named):
        raise Rejected("the cited operations do not contradict each other")
    if _possible([held[one.index] for one in named], in_order=_by_token(shown) is not None):
        raise Rejected("the cited operations do not contradict each other")
    if not any(start <= last and end >= first for start, end in unreliable(history.events)):
        return
    # Clocks are irrelevant if no lease can have expired before all the grants were observed, even with every jump.
    faults = (fault for fault in fault_intervals.active(history.events) if "clock_error" in fault.breaks)
    active = (fault for fault in faults if fault.begins <= last and fault.ends >= first)
    elapsed_ns = max(call.last_time for call in named) - min(call.invoke.time for call in named)
    jumped_ns = sum(fault.gain * elapsed_ns if fault.gain else fault.jump_ns for fault in active)
    leases = filter(None, (held[call.index].lease for call in named))
    if clock.time(clock.number(last)) + jumped_ns >= min((lease.earliest_end_ns() for lease in leases), default=0):
        raise Rejected("a fault exceeded the declared clock error during these operations")


def _possible(grants: Sequence[Grant], *, in_order: bool) -> bool:
    if in_order:
        return _one_after_the_other(sorted(grants, key=_token))
    if len(grants) > UNORDERED_MAX:
        raise Rejected("the proof cites too many operations to try all orders")
    return any(map(_one_after_the_other, permutations(grants)))


def _one_after_the_other(grants: Sequence[Grant]) -> bool:
    left = OPEN
    for grant in reversed(grants):
        left = grant.granted_by(left)
        if left < grant.asked:
            return False
    return True


def _fits(operations: Sequence[Operation], clock: Clock, clock_error: float) -> bool:
    shown = list(_grants(operations, clock, clock_error))
    ordered = _by_token(shown)
    if ordered is not None:
        return _one_after_the_other(ordered)
    return _in_any_order([grant for one, grant in shown if one.f == "acquire"])


def _by_token(shown: Sequence[tuple[Operation, Grant]]) -> list[Grant] | None:
    """Return one grant per token, in token order; None if they cannot have been made in that order."""
    found: dict[int, Grant] = {}
    owned: set[int] = set()
    for one, grant in shown:
        token = _token(grant)
        known = found.get(token, grant)
        if one.f == "acquire":
            if token in owned:
                return None
            owned.add(token)
            known = grant._replace(shown=min(grant.shown, known.shown))
        found[token] = known._replace(shown=min(grant.shown, known.shown))
    latest = -1
    ordered = sorted(found.values(), key=_token)
    for grant in ordered:
        latest = max(latest, grant.asked)
        if grant.shown < latest:
            return None
    return ordered


def _in_any_order(grants: Sequence[Grant]) -> bool:
    ways: dict[frozenset[int], int] = {frozenset(): OPEN}
    ordered = sorted(grants, key=lambda grant: grant.shown)
    for place in reversed(range(len(ordered))):
        grant = ordered[place]
        reached: dict[frozenset[int], int] = {}
        for put_off, left in _put_in(ways, ordered).items():
            begun = grant.granted_by(left)
            if begun >= grant.asked:
                reached[put_off] = max(begun, reached.get(put_off, -1))
            if grant.granted_by(grant.shown - 1) >= grant.asked:
                reached[put_off | {place}] = max(left, reached.get(put_off | {place}, -1))
        ways = reached
    return frozenset() in _put_in(ways, ordered)


def _put_in(ways: Mapping[frozenset[int], int], ordered: Sequence[Grant]) -> dict[frozenset[int], int]:
    """Return the partial schedules `ways`, plus all that result from prepending deferred grants to them.

    Schedules are built backwards in time. Each maps the grants still to be placed (indexes into `ordered`) to the
    latest time at which the grants already placed can begin.
    """
    found: dict[frozenset[int], int] = {}
    waiting = list(ways.items())
    while waiting:
        put_off, left = waiting.pop()
        if found.get(put_off, -1) >= left:
            continue
        found[put_off] = left
        if len(found) > STATES_MAX:
            raise Rejected("the grants have too many possible orders to verify")
        for place in put_off:
            begun = ordered[place].granted_by(left)
            if begun >= ordered[place].asked:
                waiting.append((put_off - {place}, begun))
    return found


def _grants(operations: Sequence[Operation], clock: Clock, clock_error: float) -> Iterator[tuple[Operation, Grant]]:
    """Yield each operation that proves a grant, with the `Grant` record that follows from it.

    The positions of `operations` must be on the scale of `Clock`.
    """
    next_asked: dict[int, int] = {}
    again: dict[int, int] = {}
    for one in reversed(operations):
        if one.f == "acquire" and one.outcome == "ok":
            again[one.index] = next_asked.get(one.process, OPEN)
            next_asked[one.process] = one.index
    owners: dict[int | None, list[Operation]] = {}
    for one in operations:
        if one.f == "acquire" and one.outcome == "ok":
            owners.setdefault(one.token, []).append(one)
    moves: dict[int, list[Operation]] = {}
    for one in operations:
        if one.f in ("release", "renew"):
            for owner in _owners(one, owners.get(one.token, ())):
                moves.setdefault(owner.index, []).append(one)
    for one in operations:
        if not shows_token(one) or one.token is None:
            continue
        if one.f != "acquire" or one.lease_ns is None or one.settled is not None:
            yield one, Grant(one.token, one.index if one.f == "acquire" else -1, one.end, -1, None)
            continue
        own = moves.get(one.index, [])
        # Another process's failed release does not end the grant while the holder keeps using it.
        used = max((move.index for move in own if move.process == one.process), default=-1)
        own = [
            move
            for move in own
            if (move.f, move.outcome) != ("release", "fail") or move.process == one.process or move.index > used
        ]
        ends = [again[one.index], *(move.index for move in own if move.f == "release" and _gave_up(move))]
        ends += [move.end for move in own if move.f == "renew" and move.error == "not-held"]
        yield one, Grant(one.token, one.index, one.end, min(ends), Lease(one, own, clock, clock_error))


def _owners(move: Operation, grants: Sequence[Operation]) -> Sequence[Operation]:
    """Return the grants that a release or renewal may refer to.

    If its token was granted more than once, prefer the earlier grants, and among those the caller's own.
    """
    if len(grants) < 2:
        return grants
    before = [grant for grant in grants if grant.index < move.index] or grants
    return [grant for grant in before if grant.process == move.process] or before


def _gave_up(release: Operation) -> bool:
    """Return whether the release ends its client's hold: it may have worked, or it found the lock not held."""
    return release.outcome != "fail" or release.error == "not-held"


def _token(grant: Grant) -> int:
    assert grant.token is not None
    return grant.token
