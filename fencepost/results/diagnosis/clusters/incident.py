"""Finds the write that a violation contradicts, and the last right and first wrong answers about it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from checker import Finding
from checker.claims import asserted, availability, fencing, leases, linearizable, mutual_exclusion, release_answers
from checker.error_reasons import HELD, Reason
from checker.history import Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import UNCONFIRMED, is_answered
from checker.verdict import Fault
from fencepost.results.diagnosis.clusters import clock_shifts
from fencepost.results.diagnosis.clusters.cluster import Cluster, restarts
from fencepost.results.diagnosis.exchanges import end_of

#: The claims whose violation can mean that a grant vanished.
_OF_GRANTS = (mutual_exclusion.CLAIM, release_answers.CLAIM, linearizable.CLAIM, leases.CLAIM, fencing.CLAIM)
#: The claims whose violation can mean that a release vanished.
_OF_RELEASES = (linearizable.CLAIM, availability.CLAIM, asserted.CLAIM)


def is_grant(call: Operation) -> bool:
    return (call.f, call.outcome) == ("acquire", "ok")


def is_denial(call: Operation) -> bool:
    """Return whether a client was told that it does not hold the lock."""
    return call.f in ("release", "renew") and call.error == "not-held"


def is_refusal(call: Operation) -> bool:
    return (call.f, call.outcome, call.error) == ("acquire", "fail", HELD)


def is_failure(call: Operation) -> bool:
    """Return whether a call got an error or no answer, and the workload had not arranged that."""
    return not is_answered(call) and call.reason not in (Reason.NOT_HELD, Reason.STALE_TOKEN, Reason.STAGED)


class Incident:
    """One violation in a cluster.

    `write` is a confirmed grant or release, and `wrong` the first answer that contradicts it. Both are None if the
    violation is of another kind. `needs_its_faults` is true if an experiment has shown that of every fault in the run.
    A `used_cluster` may have had faults before this history began.
    """

    def __init__(
        self, finding: Finding, cluster: Cluster, *, needs_its_faults: bool = False, used_cluster: bool = False
    ) -> None:
        self.used_cluster = used_cluster
        self.needs_its_faults = needs_its_faults
        self.finding = finding
        self.details = finding.details
        self.cluster = cluster
        indexes = {call.index for call in finding.operations}
        cited = (call for call in cluster.history.operations if call.index in indexes)
        #: The calls that the finding cites, in the order in which they ended.
        self.cited = sorted(cited, key=lambda call: (call.last_time, call.index))
        found = self._vanished_grant() or self._reused_token() or self._vanished_release()
        self.write: Operation | None = found[0] if found else None
        self.wrong: Operation | None = found[1] if found else None

    @cached_property
    def last_right(self) -> int:
        """The position at which the write was last known to exist."""
        assert self.write is not None
        if not self.was_held or self.reuses_token:  # a rollback can bring back an earlier holder, who causes refusals
            return self.write.index
        return max(call.index for call in (self.write, *filter(self._shows_lock, self._meanwhile)))

    @cached_property
    def faults(self) -> list[Fault]:
        """The faults between the last right answer and the first wrong one."""
        assert self.wrong is not None
        return self.cluster.between(self.last_right, self.wrong.end)

    @cached_property
    def reuses_token(self) -> bool:
        """Whether the write is a grant whose token was granted again by the wrong answer, as after a rollback."""
        write, wrong, promises = self.write, self.wrong, self.cluster.promises
        if write is None or wrong is None or not is_grant(write) or write.token is None:
            return False
        per_key = promises is not None and promises.tokens == "per-key"
        calls = self.cluster.history.by_key[write.key] if per_key else self.cluster.history.operations
        again = (call for call in calls if is_grant(call) and write.end < call.end <= wrong.end)
        if not any(call.token == write.token for call in again):
            return False
        return not (self._was_inherited(write, wrong) or self._successor_refused(write))

    def _successor_refused(self, write: Operation) -> bool:
        """Return whether a new leader refused a lock that only the write can have taken."""
        cluster = self.cluster
        takers = [call for call in cluster.history.by_key[write.key] if call.f == "acquire" and call.outcome != "fail"]
        old = cluster.server(write) if cluster.timeline.leaders else None
        return old is not None and any(
            cluster.server(refusal) not in (None, old)
            and [call for call in takers if call.index < refusal.end] == [write]
            for refusal in filter(is_refusal, self._meanwhile)
        )

    def _was_inherited(self, write: Operation, wrong: Operation) -> bool:
        """Return whether the leader after a crash honoured the write's grant, or a later one: no rollback."""
        cluster = self.cluster
        faults = cluster.between(write.end, wrong.index)
        if not faults or not all(map(restarts, faults)):  # a deposed leader that lives on may have answered
            return False
        if cluster.leader_at(faults[0].start) not in faults[0].targets:
            return False
        crashed = cluster.in_effect_from(faults[0])
        uses = calls_by_grant(cluster.history.by_key[write.key], ("release", "renew"))
        later = (call for grant, own in uses.items() if write.index <= grant < faults[0].start for call in own)
        answers = (call.completion for call in later if call.outcome == "ok" and crashed < call.index < wrong.index)
        return any(answer is not None and UNCONFIRMED not in (answer.value or {}) for answer in answers)

    @cached_property
    def was_held(self) -> bool:
        """Whether the write is a grant that neither its lease nor any release can have ended by the wrong answer."""
        return self.write is not None and self.wrong is not None and self._outlasts(self.write, self.wrong)

    @cached_property
    def lost_renewals(self) -> list[Operation]:
        """The confirmed renewals that reached past the wrong answer, if the grant's own lease had ended by then."""
        grant, wrong, promises = self.write, self.wrong, self.cluster.promises
        if grant is None or wrong is None or not self.was_held or self.reuses_token or _covers(grant, wrong):
            return []
        if promises is not None and promises.lease != "ends":
            return []
        own = calls_by_grant(self.cluster.history.by_key[grant.key], ("renew",)).get(grant.index, ())
        return [call for call in own if call.outcome == "ok" and call.end < wrong.end and _covers(call, wrong)]

    @cached_property
    def may_have_expired(self) -> bool:
        """Whether shifted clocks can have ended the lost grant. An expiry does not take a token back."""
        if self.write is None or self.wrong is None or not self.was_held or self.reuses_token:
            return False
        return clock_shifts.may_end_lease(self.cluster, self.write, self.wrong)

    def grants_before(self, grant: Operation, like: Operation) -> list[Operation]:
        """Return the earlier grants of a counter. It spans all keys if the grant `like` it has another key."""
        history = self.cluster.history
        calls = history.by_key[grant.key] if like.key == grant.key else history.operations
        return [call for call in calls if is_grant(call) and call.end < grant.end]

    @cached_property
    def _meanwhile(self) -> list[Operation]:
        assert self.write is not None
        assert self.wrong is not None
        calls = self.cluster.history.by_key[self.write.key]
        return [call for call in calls if self.write.end < call.index and call.end < self.wrong.index]

    def _shows_lock(self, call: Operation) -> bool:
        """Return whether a call shows that the cluster had the grant, and not just a node that was cut off with it."""
        assert self.write is not None
        if not (is_refusal(call) or (call.f, call.outcome) == ("renew", "ok")):
            return False
        divided = any(fault.cuts for fault in self.cluster.between(call.index, call.end))
        return not divided or self.cluster.server(call) not in (None, self.cluster.server(self.write))

    def _outlasts(self, grant: Operation, answer: Operation) -> bool:
        if not is_grant(grant) or grant.key != answer.key:
            return False
        calls = self.cluster.history.by_key[grant.key]
        if any(_may_have_freed(call, grant, answer) for call in calls):
            return False
        if (grant.index, answer.index) == self.details.operations[-2:] and self.details.late_renewal is None:
            return True  # the checker knows more about when a waiter's lease began
        own = calls_by_grant(calls, ("renew",)).get(grant.index, ())
        leased = max((grant, *(call for call in own if call.outcome == "ok" and call.end < answer.end)), key=_position)
        return _covers(leased, answer)

    def _vanished_grant(self) -> tuple[Operation, Operation] | None:
        promises = self.cluster.promises
        if self.finding.claim not in (*_OF_GRANTS, asserted.CLAIM) or (promises is not None and promises.several):
            return None
        for grant in filter(is_grant, self.cited):
            calls = self.cluster.history.by_key[grant.key]
            own = calls_by_grant(calls, ("release", "renew")).get(grant.index, ())
            rivals = [call for call in calls if is_grant(call) and grant.end < call.end]
            answer = min([*rivals, *filter(is_denial, own)], key=lambda call: call.end, default=None)
            if self.finding.claim == asserted.CLAIM and answer is not self.cited[-1]:
                continue  # the story accepts this loss
            if answer is not None and answer.last_time <= self.cited[-1].last_time and self._outlasts(grant, answer):
                return grant, answer
        return None

    def _reused_token(self) -> tuple[Operation, Operation] | None:
        """Return the first grant whose token a later one failed to exceed, and that later one."""
        fenced = [call for call in self.cited if is_grant(call) and call.token is not None]
        if self.finding.claim not in _OF_GRANTS or len(fenced) < 2:
            return None
        earlier, later = fenced[-2:]
        went_back = earlier.end < later.index and (later.token or 0) < (earlier.token or 0)
        if earlier.token != later.token and not went_back:
            return None
        repeated = (call for call in self.grants_before(later, like=earlier) if call.token == later.token)
        return next(repeated, earlier), later

    def _vanished_release(self) -> tuple[Operation, Operation] | None:
        wrong = self.cited[-1:] if self.finding.claim == asserted.CLAIM else self.cited
        refusal = next(filter(is_refusal, wrong), None)
        if self.finding.claim not in _OF_RELEASES or refusal is None:
            return None
        calls = [call for call in self.cluster.history.by_key[refusal.key] if call.index < refusal.end]
        release = _final_release(calls)
        if release is None or refusal.index < release.end:
            return None
        return release, next(call for call in calls if is_refusal(call) and call.index > release.end)


def _covers(leased: Operation, answer: Operation) -> bool:
    """Return whether the lease of a grant or renewal was certainly running at an answer."""
    return leased.lease_ns is not None and answer.last_time < leased.invoke.time + leased.lease_ns


def _may_have_freed(call: Operation, grant: Operation, answer: Operation) -> bool:
    """Return whether a call is a release between a grant and an answer. Even a denied one may have removed the lock."""
    if call.f != "release" or call is answer or (call.outcome == "fail" and not is_denial(call)):
        return False
    return call.index < answer.end and (grant.end < call.index or grant.last_time < end_of(call))


def _final_release(calls: Sequence[Operation]) -> Operation | None:
    """Return the release that left a key free after these calls. An acquire of unknown outcome may hold it instead."""
    takers = [call for call in calls if call.f == "acquire" and call.outcome != "fail"]
    if not takers or not is_grant(takers[-1]) or any(call.end > takers[-1].index for call in takers[:-1]):
        return None
    own = calls_by_grant(calls, ("release",)).get(takers[-1].index, ())
    return next((call for call in own if call.outcome == "ok"), None)


def _position(call: Operation) -> int:
    return call.index
