"""Derives the intervals in which clients held locks, as the checker sees them, for drawing in reports."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from checker.check import exemptions_of
from checker.grouping import grouped
from checker.lock import overlaps
from checker.lock.grant_intervals import LeaseTerms, by_time, calls_by_grant
from checker.lock.sharing_policies import Permits, ReadersAndWriters
from checker.lock.token_order_exclusion import Hold, Overlap, Undecided
from checker.lock.tokenless_exclusion import in_any_order
from checker.operations import Operation
from checker.options import Options
from checker.promises import Promises
from checker.timeline import Timeline


@dataclass(slots=True)
class Grant:
    """One client's hold on a lock. Times are in ns since the run began; `index` is the acquire's history index.

    The client got the grant at `start`, certainly held it until `in_force_until`, and may have relied on it until
    `believed`. `end` is `in_force_until` clipped for drawing.
    `token` is a fencing token if `fenced` is true, and otherwise just an identifier. `renewals` tried to renew it.
    """

    key: str
    token: int
    client: int
    node: str | None
    index: int
    invoked: int
    start: int
    lease: int | None
    end: int
    believed: int
    in_force_until: int
    fenced: bool = True
    renewals: Sequence[Operation] = ()


def grants_of(operations: Sequence[Operation], timeline: Timeline, options: Options, end: int) -> list[Grant]:
    """Return the grants as the checker sees them under these options, by start time. The history ends at `end` ns."""
    exemptions = exemptions_of(operations, timeline, options)
    by_key = grouped(operations, lambda one: one.key)
    grants = (
        grant
        for of_key in by_key.values()
        for grant in _grants_of_key(of_key, exemptions.terms, exemptions.promises, timeline, end)
    )
    return sorted(grants, key=lambda grant: grant.start)


def _grants_of_key(
    operations: Sequence[Operation], terms: LeaseTerms, promises: Promises, timeline: Timeline, end: int
) -> Iterator[Grant]:
    holds, calls = by_time(operations, terms), calls_by_grant(operations, ("release", "renew"))
    clashes = _clashes(operations, holds, terms, promises)
    # A waiter's lease starts late, so a clash can prove a longer hold than its own calls do.
    proven = {clash.first.grant: clash.until for clash in clashes}
    for hold in holds:
        acquire = operations[hold.grant]
        own = [one for one in calls[acquire.index] if one.f == "release"]
        until = proven.get(hold.grant, hold.over(hold.asked))[0]
        drawn = max(hold.shown[0], min(until, end))
        latest = hold.over(hold.shown)[0] if own or terms.endless or acquire.lease_ns is not None else end
        yield Grant(
            key=acquire.key,
            token=_number(acquire),
            client=timeline.client(acquire.process),
            node=acquire.node,
            index=acquire.index,
            invoked=hold.asked[0],
            start=hold.shown[0],
            lease=None if terms.endless else acquire.lease_ns,
            end=drawn,
            believed=min(end, max(drawn, latest, *(release.invoke.time for release in own))),
            in_force_until=min(until, end) if terms.endless else until,
            fenced=acquire.token is not None,
            renewals=tuple(one for one in calls[acquire.index] if one.f == "renew"),
        )


def _clashes(
    operations: Sequence[Operation], holds: Sequence[Hold], terms: LeaseTerms, promises: Promises
) -> list[Overlap]:
    if promises.several:
        found = in_any_order(holds, ReadersAndWriters() if promises.shared else Permits(promises.permits))
    else:
        found = overlaps.find_overlaps(operations, terms, ordered=promises.tokens != "none", prefilter=True)
    return [] if isinstance(found, Undecided) else found


def _number(acquire: Operation) -> int:
    """Return a number that identifies a grant: its token, the client's grant number, or the acquire's index."""
    assert acquire.completion is not None
    handle = (acquire.completion.value or {}).get("grant")
    return next(number for number in (acquire.token, handle, acquire.index) if type(number) is int)
