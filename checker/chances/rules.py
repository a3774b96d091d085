"""Finds the calls that tested each rule of a lock, with or without a fault.

A rule is broken in one of two ways, and each has its kind of chance:

1. A lock ends too soon. The chance is a rival that was kept out after the moment at which it would have ended.
   `second_holders` decides whether a grant to that rival would have been reported.
2. A lock does not end. The chance is the grant to its successor, which nothing but the rule explains.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator

from checker.bounds import STUCK_S
from checker.chances.key_calls import END, KeyCalls
from checker.chances.second_holders import WAITED_NS_MIN, SecondHolders
from checker.error_reasons import DIED, ENDED, KILLED
from checker.faults.causes import latest_expiry_ns
from checker.faults.exemptions import Exemptions
from checker.faults.fault_scope import nanoseconds
from checker.operations import LOST, Operation, is_shared, wait_end
from checker.promise_list import Promise

#: A lease has shown its length after this share of it. The rival's call has to fit into the rest.
LASTED_SHARE = 0.8


class KeyRules:
    """The chances on one key. Each method returns the call that tested its rule for one grant, or None."""

    def __init__(self, key: KeyCalls, holders: SecondHolders, exemptions: Exemptions) -> None:
        self._key = key
        self._holders = holders
        self._promises = exemptions.promises
        self._client = exemptions.impacts.client
        # Most keys of a test are never contended, and then need none of the costly indexes.
        self._last_challenge_ns = max((call.last_time for call in key.acquires if _was_kept_out(call)), default=-1)

    def chances(self, rule: Promise) -> Iterator[Operation]:
        """Yield a call for each grant that had a chance to break one of the rules in `FINDERS`."""
        for grant in self._key.grants:
            if (call := FINDERS[rule](self, grant)) is not None:
                yield call

    def exclusion(self, grant: Operation) -> Operation | None:
        return self._kept_after(grant, grant.last_time)

    def lease_lasts(self, grant: Operation) -> Operation | None:
        if grant.lease_ns is None:
            return None
        rival = self._kept_after(grant, grant.last_time + round(LASTED_SHARE * grant.lease_ns))
        if rival is None or any(renewal.index < rival.end for renewal in self._calls(grant, "renew")):
            return None
        return rival

    def stays_held(self, grant: Operation) -> Operation | None:
        timeout_s = self._promises.session_timeout_s
        term_ns = nanoseconds(timeout_s) if timeout_s else grant.lease_ns or 0
        return self._kept_after(grant, grant.last_time + term_ns)

    def renewal(self, grant: Operation) -> Operation | None:
        renewals = [call for call in self._calls(grant, "renew") if call.outcome == "ok"]
        if not renewals or grant.lease_ns is None:
            return None
        last = renewals[-1]
        lasted_ns = last.last_time + round(LASTED_SHARE * (last.lease_ns or grant.lease_ns))
        return self._kept_after(grant, max(lasted_ns, self._expiry_ns(grant)))

    def expiry(self, grant: Operation) -> Operation | None:
        successor = self._successor(grant)
        # A holder's death is recorded as a release, although none was sent.
        releases = [call for call in self._calls(grant, "release") if call.error not in (DIED, ENDED, KILLED)]
        if successor is None or any(call.index < successor.end for call in releases):
            return None
        if self._promises.lease != "ends":
            return successor
        # A much later grant would also follow a lease that is far too long.
        is_prompt = successor.last_time <= self._expiry_ns(grant) + nanoseconds(STUCK_S)
        return successor if is_prompt else None

    def release(self, grant: Operation) -> Operation | None:
        successor = self._successor(grant)
        release = self._release(grant)
        if successor is None or release is None or successor.end < release.index:
            return None
        may_have_expired = grant.lease_ns is not None and grant.invoke.time + grant.lease_ns <= successor.last_time
        return None if may_have_expired else successor

    def waiting(self, grant: Operation) -> Operation | None:
        waited_ns = grant.invoke.time + WAITED_NS_MIN
        has_waited = waited_ns < min(wait_end(grant), grant.last_time)
        return grant if has_waited and self._other_holders(grant, waited_ns) else None

    def late_release(self, grant: Operation) -> Operation | None:
        return self._kept_after_late(grant, "release")

    def late_renewal(self, grant: Operation) -> Operation | None:
        return self._kept_after_late(grant, "renew")

    def loss_noticed(self, grant: Operation) -> Operation | None:
        return next(self._late_calls(grant, "renew", LOST), None)

    def old_expiry(self, grant: Operation) -> Operation | None:
        if self._release(grant) is None:
            return None
        expiry_ns = self._expiry_ns(grant)
        # A timer that was left behind fires at some time between these two, and must meet the same holder.
        return self._other_kept(grant, grant.invoke.time + (grant.lease_ns or 0), expiry_ns)

    def _calls(self, grant: Operation, *functions: str) -> list[Operation]:
        return [call for call in self._key.uses[grant.index] if call.f in functions]

    def _release(self, grant: Operation) -> Operation | None:
        return next((call for call in self._calls(grant, "release") if call.outcome == "ok"), None)

    def _expiry_ns(self, grant: Operation) -> int:
        """Return by when (ns) the grant's first lease had run out."""
        return grant.last_time + latest_expiry_ns(self._promises, grant.lease_ns)

    def _other_holders(self, grant: Operation, time_ns: int) -> list[Operation]:
        return [holder for holder in self._key.holders(time_ns) if self._client(holder) != self._client(grant)]

    def _successor(self, grant: Operation) -> Operation | None:
        """Return the next grant to another client that this one would have prevented, had it still been in force."""
        grants, permits = self._key.grants, self._promises.permits
        following = bisect_right(grants, grant.end, key=END)
        # The other permits of a semaphore may each be taken twice before it is full again.
        for later in grants[following : following + 2 * permits - 1]:
            if self._client(later) == self._client(grant) or (is_shared(grant) and is_shared(later)):
                continue
            if self._fills_the_lock(later):
                return later
        return None

    def _fills_the_lock(self, grant: Operation) -> bool:
        others = self._promises.permits - 1
        return not others or len(self._other_holders(grant, grant.last_time)) >= others

    def _late_calls(self, grant: Operation, *functions: str) -> Iterator[Operation]:
        """Yield the answered calls that a holder made after its lock had gone to another client."""
        if (successor := self._successor(grant)) is None:
            return
        for call in self._calls(grant, *functions):
            if call.index > successor.end and (call.outcome == "ok" or call.error == "not-held"):
                yield call

    def _kept_after_late(self, grant: Operation, function: str) -> Operation | None:
        for call in self._late_calls(grant, function):
            if (rival := self._other_kept(grant, call.invoke.time, call.last_time)) is not None:
                return rival
        return None

    def _other_kept(self, former: Operation, start_ns: int, end_ns: int) -> Operation | None:
        """Return a rival that another client's grant, which was in force at `start_ns`, kept out after `end_ns`."""
        if self._last_challenge_ns < end_ns:
            return None
        for holder in self._other_holders(former, start_ns):
            if (rival := self._kept_after(holder, end_ns)) is not None:
                return rival
        return None

    def _kept_after(self, grant: Operation, time_ns: int) -> Operation | None:
        if self._last_challenge_ns < time_ns:
            return None
        acquires = self._key.acquires
        earlier = bisect_left(acquires, time_ns, key=lambda call: call.invoke.time)
        position = max(grant.end, acquires[earlier - 1].index) if earlier else grant.end
        return self._holders.kept_out(self._key, grant, position, time_ns)


def _was_kept_out(acquire: Operation) -> bool:
    return acquire.outcome != "ok" or acquire.last_time - acquire.invoke.time > WAITED_NS_MIN


FINDERS = {
    Promise.EXCLUSION: KeyRules.exclusion,
    Promise.LEASE_LASTS: KeyRules.lease_lasts,
    Promise.STAYS_HELD: KeyRules.stays_held,
    Promise.EXPIRY: KeyRules.expiry,
    Promise.RENEWAL: KeyRules.renewal,
    Promise.RELEASE: KeyRules.release,
    Promise.WAITING: KeyRules.waiting,
    Promise.LATE_RELEASE: KeyRules.late_release,
    Promise.LATE_RENEWAL: KeyRules.late_renewal,
    Promise.OLD_EXPIRY: KeyRules.old_expiry,
    Promise.LOSS_NOTICED: KeyRules.loss_noticed,
}
