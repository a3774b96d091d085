"""A *threat* is an event that may end a grant. If it lacks evidence, it is a *doubt*, which gives `unknown`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from checker.faults.fault_scope import FOREVER
from checker.faults.known_limits import POWER_LOSS, STATE_LOSSES
from checker.faults.rules import Rule
from checker.operations import Operation
from checker.timeline import NANOSECONDS
from checker.verdict import Excused, Finding, Verdict

#: The kinds of doubt, as `data["kind"]` of a finding.
STARVATION, LATE_LOSS, SHORT_SESSION, OTHER_SERVER = "cpu-starvation", "late-loss", "session-timeout", "other-server"
SLOW_REQUESTS, UNSEEN_FAILOVER = "slow-requests", "unseen-failover"
HONOURED, LATE_WRITE = "honoured", "late-write"
NO_EXPIRY, OTHER_CLOCK = "no-expiry", "other-clock"
LAGGING_NODE, BLIND_RELEASE, SLEEPING_WAITER = "lagging-node", "blind-release", "sleeping-waiter"
UNKNOWN_QUORUM = "unknown-quorum"
#: A finding gets the first doubt that explains it, so starvation is named only if nothing else does.
UNCERTAIN_CAUSES = {
    HONOURED: "the first holder's server later confirmed its grant, so either both held the lock or that answer was"
    " wrong; if a release succeeds even without the lock, list `answers` as unpromised",
    LAGGING_NODE: "a node refused the lock until the first holder released it, so both held it unless that node was"
    " lagging; ask it repeatedly before that release",
    BLIND_RELEASE: "the lock stayed taken until the first holder released it, so either both held it, or that release"
    " freed the lock of an acquire that had got no answer",
    LATE_WRITE: "an acquire wrote to the server after a fault and then succeeded, so both held the lock if that write"
    " was to the lock; let the adapter's `release` or `held` report a lost lock",
    LATE_LOSS: "an earlier fault may have ended the grant, but the history does not show that it did",
    SHORT_SESSION: "a fault explains the lost lock only if the session timeout is shorter than the lease; declare the"
    " promise session_timeout_s",
    OTHER_SERVER: "a fault explains the lost lock only if the holder was not connected to its assigned server; if it"
    " always is, declare the promise connects_to: assigned",
    UNSEEN_FAILOVER: "only a failover would explain the lost lock, and none was seen; add a `leader` probe or, if the"
    " servers are independent, add failover to the promise `survives`",
    OTHER_CLOCK: "the clock jump explains this only if a server that neither led nor was called can end a lease; repeat"
    " the run without the jump",
    NO_EXPIRY: "a fault may have undone a release, but without an expiry that cannot be told from a stuck lock",
    SLEEPING_WAITER: "its fault had long healed and its node served others, so it has probably missed the release; a"
    " wait beyond assumptions.recovery decides that",
    UNKNOWN_QUORUM: "this majority needed a node that had just returned, which is a bug unless the service's quorum"
    " shrinks with its group, as Galera's does; declare the promise quorum: fixed or quorum: shrinks",
    SLOW_REQUESTS: "the call's requests were slow, which may explain this; repeat with less running beside it",
    STARVATION: "CPU starvation may explain this result; repeat the run with less running beside it",
}


class Threat(NamedTuple):
    """A fault or other event that may end a grant at some time from `start` to `end` (ns).

    If `sure` is set, it certainly ends the grants that it affects. `doubt`, if set, says why it is unproven as a cause.
    `resumed` is when the service was next seen to work, if a restart may have outlasted `end`. For a clock
    that was set back, it is when it had caught up.
    """

    start: int
    end: int
    reason: str
    sure: bool = False
    doubt: str | None = None
    resumed: int = 0
    #: It cannot end a grant that was reported later.
    granted_by: int = FOREVER
    #: The rule that makes it an exemption, and the fault in words.
    rule: Rule = Rule.UNPROMISED
    fault: str = ""

    @property
    def loses_state(self) -> bool:
        return self.reason in STATE_LOSSES or self.reason == POWER_LOSS

    def excuse(self, message: str, calls: Sequence[Operation]) -> Excused:
        """Return the record that this explains a violation by these calls."""
        return Excused(
            limit=self.reason,
            message=message,
            key=calls[-1].key,
            events=tuple(sorted({call.index for call in calls})),
            first_s=min(call.invoke.time for call in calls) / NANOSECONDS,
            last_s=max(call.last_time for call in calls) / NANOSECONDS,
            start_s=min(self.start, self.end) / NANOSECONDS,
            end_s=None if self.end >= FOREVER else max(self.start, self.end) / NANOSECONDS,
            rule=self.rule.value,
            fault=self.fault,
        )


def doubted(finding: Finding, doubt: str) -> Finding:
    """Return the finding as `unknown`, because of one of the `UNCERTAIN_CAUSES`."""
    headline, newline, rest = finding.message.partition("\n")
    message = f"{headline}; {UNCERTAIN_CAUSES[doubt]}{newline}{rest}"
    return replace(finding, verdict=Verdict.UNKNOWN, message=message, data={**finding.data, "kind": doubt})
