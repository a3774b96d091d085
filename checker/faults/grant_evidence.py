"""Reads from a key's calls when its grants were still in force, or lost, for `checker.faults.exemptions`."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property

from checker.error_reasons import Reason
from checker.faults.fault_scope import FOREVER
from checker.intervals import IntervalIndex, Postponements
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import LOST, UNCONFIRMED, Operation, confirms_hold, was_leading


class KeyEvidence:
    """The evidence from one key's calls about when its grants were held or lost. Times are in nanoseconds."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._operations = operations
        self._uses = calls_by_grant(operations)
        grants = (call for call in operations if (call.f, call.outcome) == ("acquire", "ok"))
        self.grants = sorted(grants, key=lambda grant: grant.end)
        self._election = any(map(was_leading, operations))

    @cached_property
    def calls(self) -> IntervalIndex[Operation]:
        return IntervalIndex(self._operations, lambda call: (call.invoke.time, completed(call)))

    def released(self, grant: Operation) -> int:
        own = self._uses.get(grant.index, ())
        return max((completed(one) for one in own if one.f == "release" and one.outcome == "ok"), default=FOREVER)

    def is_held(self, start: int, end: int) -> bool:
        """Return whether one grant was in force from `start` to `end`, as its release confirmed."""
        last_release = self._confirmed_holds.last_end(start)
        return last_release is not None and end <= last_release

    @cached_property
    def _confirmed_holds(self) -> Postponements:
        holds = ((completed(grant), self.released(grant)) for grant in self.grants)
        return Postponements((granted, released) for granted, released in holds if released < FOREVER)

    def last_renewal(self, grant: Operation, by: int) -> Operation:
        """Return the call that had last started the grant's lease at the time `by` (ns): a renewal, or the acquire."""
        renewals = (call for call in self._uses.get(grant.index, ()) if call.f == "renew" and call.outcome == "ok")
        return max((call for call in renewals if completed(call) <= by), key=lambda call: call.index, default=grant)

    def seen_lost(self, grant: Operation, since: int) -> int:
        """Return the time (ns) at which another client was next granted the key, or the holder learned of its loss.

        If the grant's reply was late, that client may have been answered first. It counts if it was answered after
        `since`, the earliest time at which the grant can have been lost, and still held the key when the reply arrived.
        """
        own = self._uses.get(grant.index, ())
        signs = list(filter(_reports_loss, own))
        following = bisect_right(self.grants, grant.end, key=lambda one: one.end)
        signs += self.grants[following : following + 1]
        meanwhile = self.grants[bisect_right(self.grants, since, key=completed) : following]
        signs += [one for one in meanwhile if one.process != grant.process and self._holds_at(one, grant.end)]
        return min(map(completed, signs), default=FOREVER)

    def rival(self, grant: Operation) -> Operation | None:
        """Return the next grant, if another caller got it before this one was released."""
        following = bisect_right(self.grants, grant.end, key=lambda one: one.end)
        rivals = (one for one in self.grants[following : following + 1] if one.process != grant.process)
        return next((one for one in rivals if self._holds_at(grant, one.end)), None)

    def _holds_at(self, grant: Operation, position: int) -> bool:
        return not any(one.f == "release" and one.index < position for one in self._uses.get(grant.index, ()))

    def confirmations(self, grant: Operation) -> Iterator[Operation]:
        """Yield the holder's calls whose answers say that the grant was still in force, until one says otherwise.

        Some libraries acquire a lost lock again when asked to renew it, so a renewal counts only while another client
        holds the key. An elected leader learns of a loss with a delay, so its answers do not count.
        """
        for one in self._uses.get(grant.index, ()):
            if _reports_loss(one):
                return
            sure = one.completion is not None and not (one.completion.value or {}).get(UNCONFIRMED)
            if one.f == "renew":
                earlier = bisect_right(self.grants, one.index, key=lambda one: one.end)
                latest = self.grants[max(0, earlier - 1) : earlier]
                sure = sure and any(other is not grant and self._holds_at(other, one.end) for other in latest)
            if sure and not self._election and (confirms_hold(one) if one.f == LOST else one.outcome == "ok"):
                yield one
            if one.f == "release":
                return

    def is_denied(self, grant: Operation) -> bool:
        """Return whether the holder was told that it does not hold the grant."""
        return any(map(_reports_loss, self._uses.get(grant.index, ())))

    def seen_alive(
        self, grant: Operation, start: int, end: int, orphan_ends: Callable[[Operation], int]
    ) -> Iterator[Operation]:
        """Yield the calls between two times (ns) that show the grant still in force.

        These are its successful renewals, and other clients' refusals that no other acquire explains. An acquire of
        unknown outcome may have taken the key, until the time that `orphan_ends` returns for it.
        """
        for one in self._uses.get(grant.index, ()):
            if one.f == "renew" and one.outcome == "ok" and start < one.invoke.time and completed(one) < end:
                yield one
        rivals = [call for call in self.calls.overlapping(grant.invoke.time + 1, end - 1) if call.f == "acquire"]
        busy_until = start
        for one, following in zip(rivals, [*(one.invoke.time for one in rivals[1:]), end], strict=False):
            refused = one.reason in (Reason.HELD, Reason.GAVE_UP) or (
                one.outcome == "fail" and one.reason is Reason.TIMEOUT
            )
            if one.outcome == "info" and not refused:
                busy_until = max(busy_until, orphan_ends(one))
            if refused and one.process != grant.process and busy_until < one.invoke.time and completed(one) < following:
                yield one
            busy_until = max(busy_until, completed(one))


def _reports_loss(call: Operation) -> bool:
    return call.error == "not-held" or (call.f == LOST and call.outcome == "ok")


def completed(one: Operation) -> int:
    """Return the time (ns) at which a call completed; FOREVER if it never did."""
    return FOREVER if one.completion is None else one.completion.time
