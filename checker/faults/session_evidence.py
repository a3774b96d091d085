"""Says what shows that a holder's session, or its renewed lease, had not ended when a rival asked for its lock.

1. *The grant* was alive later (`checker.faults.live_grants`).
2. *A control lock* was: an older lock of the same session. A grant that is gone beside it was lost, and did not expire.
3. *Contact.* Every request renews a session that belongs to a connection, and the holder's requests kept succeeding.

The last two need a client's locks to share one session. That is declared (`session: per-client`), or shown: the server
binds each session to a connection, and a client held two locks over one.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from enum import StrEnum
from functools import cached_property
from itertools import takewhile
from typing import Any, NamedTuple

from checker.faults.fault_scope import Impacts, nanoseconds
from checker.faults.live_grants import LiveGrants, Proof
from checker.operations import Operation, is_answered
from checker.promises import Promises
from checker.timeline import NANOSECONDS, Timeline
from checker.witness_calls import Call, Owner, owner_of

#: A silence below this share of the timeout ends no session that was renewed when it began. The rest allows for a
#: follower, which passes renewals on to the leader with a delay.
SAFE_SILENCE = 0.5


class Source(StrEnum):
    GRANT = "grant"
    CONTROL_LOCK = "control-lock"
    CONTACT = "contact"


class Sign(NamedTuple):
    """A sign that a grant cannot have expired before `proof.alive_at`."""

    source: Source
    proof: Proof

    def to_dict(self) -> dict[str, Any]:
        is_own = self.source is Source.GRANT
        return {
            "evidence": str(self.source),
            "alive_at_s": self.proof.alive_at / NANOSECONDS,
            "refused_by": list(self.proof.refused_by) if is_own else [],
            "granted_by": list(self.proof.granted_by) if is_own else [],
            "events": list(self.proof.events),
        }

    def describe(self) -> str:
        proof = self.proof
        alive = f"was still alive at {proof.alive_at / NANOSECONDS:.3f} s"
        if self.source is Source.CONTACT:
            return f"the first holder's session {alive}: it was never out of contact for half of its timeout"
        if self.source is Source.CONTROL_LOCK:
            return f"the first holder's session {alive}: it still held an older lock"
        refusing = ", ".join(proof.refused_by) or "the service"
        disagreeing = f", but {', '.join(proof.granted_by)} granted it" if proof.granted_by else ""
        return f"the first grant {alive}: {refusing} refused the lock until its holder released it{disagreeing}"


def shares_sessions(promises: Promises, connections: int | None) -> bool:
    """Return whether a client's locks are known to share a session. It had these `connections` for two locks."""
    if promises.lease != "session":
        return False
    return promises.session == "per-client" or (promises.session == "per-connection" and connections == 1)


class SessionEvidence:
    def __init__(
        self, promises: Promises, timeline: Timeline, operations: Sequence[Operation], impacts: Impacts
    ) -> None:
        self._promises = promises
        self._operations = operations
        self._impacts = impacts
        self._witnessed = timeline.witnessed_by_key
        self._live = LiveGrants(operations, timeline.witnessed_by_key, impacts)
        self._shared = shares_sessions(promises, timeline.connections)

    def after(self, grant: Operation, time: int) -> Sign | None:
        """Return the best sign that the grant had not expired by `time` (ns); None if there is none."""
        signs = [sign for sign in self._signs(grant, time) if sign.proof.alive_at > time]
        return max(signs, key=lambda sign: sign.proof.firm, default=None)

    def has_ended(self, grant: Operation, by: int) -> bool:
        """Return whether the last control lock before the grant was found gone, and not alive after `by` (ns)."""
        older = [calls for calls in self._control_calls[self._owner(grant)] if calls[0].ended <= grant.invoke.time]
        if not (self._shared and older):
            return False
        probes = list(takewhile(lambda call: call.owner is None, older[-1][1:]))
        was_alive = any(call.is_refusal and call.began > by for call in probes)
        return not was_alive and any(call.is_grant for call in probes)

    @cached_property
    def _control_calls(self) -> defaultdict[Owner | None, list[list[Call]]]:
        """The calls on each control lock that a witness has tried, by its owner, the oldest lock first."""
        controls: defaultdict[Owner | None, list[list[Call]]] = defaultdict(list)
        for calls in self._witnessed.values():
            if calls[0].owner is not None and calls[0].is_grant and any(call.owner is None for call in calls):
                controls[calls[0].owner].append(calls)
        return controls

    def _signs(self, grant: Operation, time: int) -> Iterator[Sign]:
        if self._promises.several:  # a refusal does not say which holder caused it
            return
        if (own := self._live.proofs.get(grant.index)) is not None:
            yield Sign(Source.GRANT, own)
        if not self._shared or (owner := self._owner(grant)) is None:
            return
        for control in self._controls[owner]:
            if control.grant.ended <= grant.invoke.time:
                yield Sign(Source.CONTROL_LOCK, control)
        if self._promises.session == "per-connection" and (timeout_s := self._promises.session_timeout_s):
            yield Sign(Source.CONTACT, self._contact(grant, time, nanoseconds(timeout_s * SAFE_SILENCE)))

    @cached_property
    def _controls(self) -> defaultdict[Owner | None, list[Proof]]:
        controls: defaultdict[Owner | None, list[Proof]] = defaultdict(list)
        for proof in self._live.proofs.values():
            if proof.firm:
                controls[proof.grant.owner].append(proof)
        return controls

    def _contact(self, grant: Operation, time: int, silence_ns: int) -> Proof:
        """Follow the holder's grants up to `time`, for as long as each came within `silence_ns` of the one before."""
        calls = self._by_client[self._impacts.client(grant)]
        latest = grant
        for place in range(bisect_right(calls, grant.index, key=lambda call: call.index), len(calls)):
            call = calls[place]
            # After an error, an application may close its session and open another.
            if not is_answered(call) or call.last_time - latest.invoke.time >= silence_ns or latest.invoke.time > time:
                break
            if (call.f, call.outcome) == ("acquire", "ok") and self._owner(call) == self._owner(grant):
                latest = call
        return Proof(self._live.call(grant), latest.invoke.time, firm=True, events=(latest.index,))

    @cached_property
    def _by_client(self) -> defaultdict[int, list[Operation]]:
        calls: defaultdict[int, list[Operation]] = defaultdict(list)
        for call in self._operations:
            calls[self._impacts.client(call)].append(call)
        return calls

    def _owner(self, acquire: Operation) -> Owner | None:
        return owner_of(self._impacts.client(acquire), acquire.value)
