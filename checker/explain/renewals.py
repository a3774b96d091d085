"""Finds the renewals that make two grants of a key overlap.

Without them an overlap reads as a false alarm, because the holder's first lease has long expired. Two matter: the last
one before the rival's grant, which shows that the lease was still running, and the first one after it, which confirms a
lock that another client has been granted.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from checker.lock.lease_constraints import lease_of
from checker.lock.token_order_exclusion import NEVER, Hold, Moment
from checker.operations import OPEN, Operation


class Renewals(NamedTuple):
    """A grant's successful renewals that were invoked last before, and first after, a position of the history."""

    before: Operation | None
    after: Operation | None


def around(calls: Iterable[Operation], position: int) -> Renewals:
    """Return the successful renewals next to `position`. `calls` use one grant, and are in the order of invocation."""
    confirmed = [one for one in calls if one.f == "renew" and one.outcome == "ok"]
    return Renewals(
        next((one for one in reversed(confirmed) if one.index < position), None),
        next((one for one in confirmed if one.index > position), None),
    )


def lease_end(
    hold: Hold, begun: Moment, grant: Operation, calls: Sequence[Operation], position: int, clock_error: float
) -> Moment:
    """Return the earliest end of the lease that a hold had at `position`, whatever was renewed later; NEVER if unknown.

    The hold began at `begun`. `calls` use its grant.
    """
    renewals = [one for one in calls if one.f == "renew" and one.outcome != "fail" and one.index < position]
    lease = lease_of(grant, renewals, clock_error)
    if lease.released < OPEN:
        return NEVER
    times = {one.index: one.invoke.time for one in (grant, *renewals)}
    leases = tuple(((times[since], since), length) for since, length in lease.ends)
    return hold._replace(leases=leases, given_up=NEVER).over(begun)
