"""Generates a test case for each combination of a request in the lock's protocol and a fault.

A lost message or an error reply tests error handling and retries. A delayed message tests check-then-act races: it is
held until the lock has changed hands. A kill tests what a half-finished call leaves behind.

A renewal is delayed twice: early in its lease, and just before the end, when no retry can save the lock. A holder that
renews in the background is paused until then, and again while its request is delayed.

The requests of a file lock are its file operations. Each can fail or be delayed, and its client is killed or paused
after each change, once as if on another host. Only a thorough test delays reads.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from checker.bounds import CALL_S, STUCK_S
from checker.claims import availability
from cluster.libraries.runtime.file_operations import READS, STORES
from cluster.wire.error_replies import gateway_page
from fencepost.campaigns.locktest.cases.baseline_cases import BLOCKER, CALL, QUEUE_S, WAIT_S, Situation
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    OTHER_KEY,
    RIVAL,
    STUCK,
    Case,
    Script,
    Suspect,
    Waiver,
    to_ns,
)
from fencepost.campaigns.locktest.cases.late_cases import BEFORE_S
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import (
    CLIENT_KILL,
    CLIENT_PAUSE,
    DROP_REPLY,
    DROP_REQUEST,
    ERROR_REPLY,
    FAILURES,
    GATEWAY,
    HOLD_REPLY,
    HOLD_REQUEST,
    Value,
)
from nemesis.step_signals import HEALED, TIMEOUT

#: A grant orphaned by a lost message must last long enough for the checker to see a stuck lock, even under load.
ORPHAN_LEASE_S = 9.0
#: How long a message is held in the hope that the client times out. Common defaults are 5, 10, 30 and 60 s.
TIMEOUT_S, THOROUGH_TIMEOUT_S = 6.0, 65.0
#: Wake-up signals that expire commonly live for a second.
MISSED_WAKEUP_S = 1.5
#: A fault cannot choose a paused client, so it gets this head start on the pause.
ARMING_S = 0.1
FAULT, SECOND, ASLEEP = "fault", "second", "asleep"
GUARDED = Waiver(
    frozenset([availability.CLAIM]), "a client that is stopped between two file operations", usual=True, lasting=False
)


def intercept(script: Script, situation: Situation, request: Request, fault: RequestFault) -> None:
    """Add the fault that catches a request or its reply, and the release that it waits for, if any."""
    armed = script.last
    if request.woken or (request.answered_late and fault.on_reply):
        script.sleep(QUEUE_S)
        script.release(BLOCKER)
        script.detach()
    script.last = script.last if request.woken else armed
    step = None if situation.do is None else CALL
    script.fault(FAULT, fault.kind, step=step, options=fault.options(request))


def _lost(script: Script, situation: Situation) -> None:
    """Add the steps after a lost, rejected or stalled message: wait for the call to end."""
    script.join(FAULT + HEALED)
    if situation.blocks and BLOCKER in script.unreleased():
        script.sleep(QUEUE_S)
    elif situation.do is not None:
        script.join(CALL)
    if situation.late:
        return
    if situation.do in (None, "renew"):  # the lease must be neither lost nor extended twice
        slack_s = EXPIRY_SLACK_S if script.subject.kept_alive else STUCK_S
        script.acquire("takeover", RIVAL, retry_s=script.expiry_s + slack_s)
        script.holder = "takeover"
        script.refill()
        if script.subject.adapter.form == "election":  # a deposed leader's callback is due only after a lease
            script.sleep(script.lease_s + EXPIRY_SLACK_S)
        script.give_back(situation.grant)
    elif situation.do == "release":
        script.probe("witness", RIVAL)


def _overtaken(script: Script, situation: Situation, faults: tuple[str, ...] = (FAULT,)) -> None:
    """Add steps in which the competing client acquires the lock, and only then is the delayed message delivered.

    If the competing client holds the lock from the start, it releases the lock before the message is delivered.
    """
    if BLOCKER in script.unreleased():
        script.sleep(QUEUE_S)
        script.release(BLOCKER)
        if situation.blocks:
            script.sleep(MISSED_WAKEUP_S)
            script.acquire("meanwhile", RIVAL, key=OTHER_KEY)
            script.heal(*faults)
            script.release("meanwhile")
            script.join(CALL)
            return
    if situation.late:
        script.release("takeover")
    script.take_over("next" if situation.late else "takeover")
    script.heal(*faults)
    if situation.wait_s or situation.do is None:
        script.sleep(QUEUE_S)
    else:
        script.join(CALL)
    if not situation.wait_s and situation.do != "release":
        script.give_back(situation.grant)


def _paused(script: Script, situation: Situation) -> None:
    script.fault("pause", CLIENT_PAUSE)
    script.heal(FAULT)
    _overtaken(script, situation, ("pause",))


def _overtaken_late(script: Script, situation: Situation) -> None:
    if situation.do is not None:
        _overtaken(script, situation)
        return
    # A quick retry, or a lease that ends later than was asked for, would still save the lock.
    script.join(ASLEEP + HEALED)
    script.fault("pause", CLIENT_PAUSE)
    _overtaken(script, situation, (FAULT, "pause"))


def _killed(script: Script, _situation: Situation) -> None:
    script.fault("kill", CLIENT_KILL, for_s=0.5)
    script.heal(FAULT)


@dataclass(frozen=True, slots=True)
class RequestFault:
    """A fault to inject at each request of the lock's protocol, or at its reply.

    `row` is the label under which the result table lists the fault. `title` is a template for the test case's title,
    with a placeholder for the request. `course` is a function that adds the steps after the fault to the case. `then`
    is the kind of a second fault, injected when the client retries the request.
    """

    name: str
    row: str
    title: str
    kind: str
    course: Callable[[Script, Situation], None]
    then: str | None = None

    @property
    def on_reply(self) -> bool:
        return self.kind in (DROP_REPLY, HOLD_REPLY)

    @property
    def delays(self) -> bool:
        """Whether its request or its client is late, rather than lost."""
        return self.course not in (_lost, _killed)

    def options(self, request: Request) -> dict[str, Value]:
        sender = {"sender": GATEWAY} if self is ERROR_PAGE else {}
        return {"request": request.label, "nth": request.nth, **sender}

    def applies(self, subject: LockUnderTest, request: Request) -> bool:
        if self is ERROR_PAGE:
            return request.can_fail and gateway_page(request.label) is not None
        if self.kind == ERROR_REPLY:
            return request.can_fail
        if self is KILL_ELSEWHERE:
            return request.changed and request.file_call in STORES
        if request.file_call is None:
            return request.answered or not self.on_reply
        if self.kind == HOLD_REQUEST and self.delays:
            return subject.thorough or request.file_call not in READS
        # A pause differs from a delay of the next operation only in that it stops the renewals too.
        pauses = self.course is _paused and (subject.thorough or subject.promises.lease == "renewed")
        return request.changed and (pauses or self.course is _killed)

    def frees(self, subject: LockUnderTest, call: str | None) -> bool:
        """Return whether the lock must become free after this fault. Only a lease ends an unreleased grant."""
        if self is KILL_ELSEWHERE or (self.kind == ERROR_REPLY and call == "release"):
            return subject.promises.lease in ("ends", "renewed")
        return self.course is not _killed or subject.promises.lease != "never"

    def waiver(self, subject: LockUnderTest, call: str | None) -> Waiver:
        if not subject.networked and self.course in (_overtaken, _paused) and call == "release":
            return GUARDED  # the checker already allows for any other unfinished call
        return STUCK.unless(self.frees(subject, call))


STALLED, PAIRS_ROW = "reply stalled", "two faults"
REJECTED = "error reply"
FAULTS = (
    RequestFault("timeout", STALLED, "the reply to {} stalls", HOLD_REPLY, _lost),
    RequestFault("drop-reply", "reply lost", "the reply to {} is lost", DROP_REPLY, _lost),
    RequestFault("drop-request", "request lost", "{} is lost", DROP_REQUEST, _lost),
    RequestFault("error-reply", REJECTED, "{} is answered with an error", ERROR_REPLY, _lost),
    RequestFault("hold-request", "request delayed", "{} is delayed", HOLD_REQUEST, _overtaken),
    RequestFault("hold-reply", "reply delayed", "the reply to {} is delayed", HOLD_REPLY, _overtaken),
    RequestFault("kill", "killed at a request", "the client is killed after {}", HOLD_REPLY, _killed),
    RequestFault("pause", "paused at a request", "the client is paused after {}", HOLD_REPLY, _paused),
)
KILL_ELSEWHERE = RequestFault(
    "kill-elsewhere", "killed at a request", "a client on another host is killed after {}", HOLD_REPLY, _killed
)
ERROR_PAGE = RequestFault("error-page", REJECTED, "{} is answered with a gateway's HTML page", ERROR_REPLY, _lost)
HOLD_LATE = RequestFault(
    "hold-late", "request delayed", "{} is sent just before the lease ends, and delayed", HOLD_REQUEST, _overtaken_late
)
THOROUGH_FAULTS = (
    RequestFault("request-timeout", "request stalled", "{} stalls", HOLD_REQUEST, _lost),
    RequestFault("drop-twice", PAIRS_ROW, "{} and its retry are lost", DROP_REQUEST, _lost, DROP_REQUEST),
    RequestFault(
        "drop-reply-retry", PAIRS_ROW, "the reply to {} and the retry are lost", DROP_REPLY, _lost, DROP_REQUEST
    ),
    RequestFault("drop-replies", PAIRS_ROW, "the replies to {} and its retry are lost", DROP_REPLY, _lost, DROP_REPLY),
    RequestFault(
        "late-retry",
        PAIRS_ROW,
        "the reply to {} is lost and the retry delayed",
        DROP_REPLY,
        partial(_overtaken, faults=(SECOND,)),
        HOLD_REQUEST,
    ),
)


def suspect(situation: Situation, request: Request, fault: RequestFault) -> Suspect:
    late = fault.delays
    contended = request.contended or (late and situation.blocks and not request.woken)
    return Suspect(request.label, "a contended acquire" if contended else situation.do or "the background", late)


def faults(subject: LockUnderTest, request: Request) -> list[RequestFault]:
    known = (*FAULTS, KILL_ELSEWHERE, ERROR_PAGE, *(THOROUGH_FAULTS if subject.thorough else ()))
    return [one for one in known if one.applies(subject, request)]


def can_renew_late(subject: LockUnderTest, situation: Situation, request: Request) -> bool:
    """Return whether the request is part of a renewal that can be put off until the end of its lease."""
    if not HOLD_LATE.applies(subject, request) or situation.late:
        return False
    if situation.do is None:  # a second renewal has a new lease
        return subject.promises.lease == "renewed" and request.nth == 1
    return situation.do == "renew" and subject.promises.lease == "ends"


def _put_off_renewal(script: Script, situation: Situation) -> None:
    late_s = script.lease_s - BEFORE_S
    if situation.do is not None:
        script.steps[-1] = replace(script.steps[-1], at_ns=to_ns(late_s))
        return
    granted = script.last
    script.sleep(ARMING_S)
    script.fault(ASLEEP, CLIENT_PAUSE, for_s=late_s - ARMING_S)
    script.last = granted


def case(subject: LockUnderTest, situation: Situation, request: Request, fault: RequestFault) -> Case:
    hold_s = THOROUGH_TIMEOUT_S if subject.thorough else TIMEOUT_S
    lease_s = 0.0
    if fault.course is _lost and situation.do is not None:
        lease_s = ORPHAN_LEASE_S if fault.kind in FAILURES else hold_s + STUCK_S
    elif situation.blocks and subject.promises.lease == "ends" and fault.course is not _killed:
        # An attempt may start its lease before the delay. The ending must not fall on that lease's last moments.
        lease_s = subject.lease_s + EXPIRY_SLACK_S
    script = situation.start(subject, lease_s)
    script.host_names = fault is KILL_ELSEWHERE
    if fault is HOLD_LATE:
        _put_off_renewal(script, situation)
    intercept(script, situation, request, fault)
    if fault.course is _lost and fault.kind not in FAILURES:
        script.timeout_s = hold_s + (CALL_S if situation.blocks else script.timeout_s)
        script.faults[-1] = replace(script.faults[-1], until=(TIMEOUT,), for_ns=round(hold_s * 1e9))
    if fault.then is not None:
        script.fault(SECOND, fault.then, step=script.faults[-1].step, options={"request": request.label})
    fault.course(script, situation)
    if situation.blocks:
        # A stall or an expiry falls within the long wait. A waiter that never wakes is the slowest case of all.
        script.timeout_s = max(CALL_S, script.timeout_s - WAIT_S)
    where, title = ("wake", "waking up") if request.woken else (situation.name, situation.title)
    return script.case(
        f"{where}.{request.slug}.{fault.name}",
        fault.row,
        f"{title}: {fault.title.format(request.name)}",
        request=suspect(situation, request, fault),
        waiver=fault.waiver(subject, situation.do),
        optional=fault.then is not None,  # the client need not retry
        has_timetable=fault is HOLD_LATE,
    )
