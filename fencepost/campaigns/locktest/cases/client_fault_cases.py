"""Test cases in which a client is killed, paused or disconnected, or its clock jumps."""

from __future__ import annotations

import math
from collections.abc import Iterator

from checker.bounds import LATE_S
from cluster.libraries.adapter_metadata import CLOCKS
from cluster.quantities import format_duration
from fencepost.campaigns.locktest.cases import contention_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import (
    BLOCKER,
    CALL,
    KILLED,
    LONG_S,
    OWN,
    PAUSED,
    QUEUE_S,
    held_by_rival,
    holding,
)
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    OF_CLIENTS,
    RIVAL,
    STUCK,
    VICTIM,
    WITNESS,
    Case,
    Script,
    Waiver,
)
from fencepost.campaigns.locktest.cases.request_cases import STALLED, THOROUGH_TIMEOUT_S, TIMEOUT_S
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_CLOCK, CLIENT_DISCONNECT, CLIENT_KILL, CLIENT_PAUSE, DROP_REQUEST, HOLD_REPLY
from nemesis.step_signals import HEALED

DISCONNECTED = "client disconnected"
CLOCK_JUMP = "client clock jumps"

JUMP_NS = 3600 * 10**9
#: A clock that is off by just over a lease. Some servers reject one that is off by minutes.
SMALL_JUMP_S = 13
CLIENT_CLOCKS = Waiver(OF_CLIENTS, "a client's clock jump", CLOCKS, (CLIENT_CLOCK,), usual=True)


def cases(subject: LockUnderTest) -> Iterator[Case]:
    yield from _holder_faults(subject)
    if subject.networked:
        yield from _outages(subject)
        yield from _stale_replies(subject)
    yield from _clocks(subject)


def _holder_faults(subject: LockUnderTest) -> Iterator[Case]:
    script = holding(subject)
    script.release(OWN)  # renewals that go on after this would keep the next holder's lease alive
    script.hold(BLOCKER, RIVAL, "the holder", retry_s=script.expiry_s + EXPIRY_SLACK_S)
    script.acquire(CALL, VICTIM, wait_s=script.expiry_s + LATE_S + 2)
    script.detach()
    script.sleep(QUEUE_S)
    script.fault("kill", CLIENT_KILL, RIVAL, for_s=0.5)
    script.join(CALL)
    script.require(requirements.waiting_at_fault(CALL, "the other client"))
    title = "the holder is killed while another client waits"
    endless = subject.promises.lease == "never"
    yield script.case("holder-killed", KILLED, title, optional=endless)  # such a lock cannot reach the ending

    if not subject.blocks:
        script = held_by_rival(subject, 0 if subject.kept_alive else LONG_S)
        contention_cases.connect(script, [script.spare])
        for waiter, client in (("ahead", script.spare), (CALL, VICTIM)):
            script.acquire(waiter, client, wait_s=2 * (script.expiry_s + LATE_S))
            script.detach()
            script.sleep(QUEUE_S)
        script.fault("kill", CLIENT_KILL, script.spare, for_s=0.5)
        if subject.kept_alive:
            script.await_expiry()
        script.holder = BLOCKER
        title = "the waiter ahead of a client is killed"
        script.require(*(requirements.waiting_at_fault(one, "a waiter") for one in ("ahead", CALL)))
        yield script.case("waiter-killed", KILLED, title, waiver=STUCK.unless(subject.promises.lease != "never"))

    for name, row, title, mode in (
        ("holder-paused", PAUSED, "the holder is paused", None),
        ("holder-cut-off", DISCONNECTED, "the holder's connections go silent", "silent"),
        ("holder-reset", DISCONNECTED, "the holder's connections are refused", "reset"),
    ):
        if mode and not subject.networked:
            continue
        script = holding(subject)
        script.fault("fault", CLIENT_DISCONNECT if mode else CLIENT_PAUSE, options={"mode": mode} if mode else None)
        script.take_over(from_silent=True)
        if mode and subject.can("held") and not subject.blocks:
            # A holder that relies on the server's word cannot learn of its loss while it is cut off.
            script.sleep(QUEUE_S)
            script.use("lost", OWN, id="asked")
            script.detach()  # the call may not return before the fault ends
            script.sleep(QUEUE_S)
            script.probe("witness", WITNESS)
        script.heal("fault")
        script.sleep(QUEUE_S if subject.kept_alive else 0)  # time for the library to notice its loss
        if subject.promises.lease == "renewed":
            script.require(requirements.granted("takeover", "the competing client"))
        script.give_back(OWN)
        expires = subject.promises.lease in ("ends", "renewed")
        yield script.case(name, row, f"{title} {'until its lock expires' if expires else 'while another client asks'}")


def _outages(subject: LockUnderTest) -> Iterator[Case]:
    # One lost message does not expose a lock that fails open only once its retries or its health check have failed.
    for mode, title in (("reset", "are refused"), ("silent", "go silent")):
        script = held_by_rival(subject, 2 * LATE_S)
        script.fault("outage", CLIENT_DISCONNECT, for_s=LATE_S, options={"mode": mode})
        script.acquire(CALL, VICTIM)
        if subject.blocks:
            script.timeout_s += LATE_S
            script.last = ("outage" + HEALED,)
        else:
            script.heal("outage")
        script.holder = BLOCKER
        title = f"a client tries a held lock while its connections {title}"
        yield script.case(f"acquire-in-outage-{mode}", DISCONNECTED, title, event="acquire in outage")

    script = holding(subject, LONG_S)
    script.fault("outage", CLIENT_DISCONNECT, for_s=LATE_S, options={"mode": "reset"})
    script.use("release", OWN, id=CALL)
    script.heal("outage")
    script.release(OWN)
    # A release that reports nothing is best effort: if it fails, a fixed lease is meant to expire instead.
    best_effort = "answers" in subject.adapter.unpromised and subject.promises.lease == "ends"
    waiver = STUCK._replace(reason="a failed release", promise="answers").unless(not best_effort)
    title = "a release during an outage is retried afterwards"
    yield script.case("release-in-outage", DISCONNECTED, title, waiver=waiver)

    if subject.thorough and subject.promises.lease == "renewed":
        script = holding(subject, 45)
        script.fault("renewal", DROP_REQUEST)
        script.fault("outage", CLIENT_DISCONNECT, for_s=10, options={"mode": "reset"})
        script.join("outage" + HEALED)
        script.take_over()
        script.give_back(OWN)
        yield script.case("renewal-in-outage", DISCONNECTED, "a renewal is attempted during a 10 s outage")


def _stale_replies(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases in which replies arrive after their acquires have timed out.

    A client that keeps its connection after a timeout mistakes late replies for the answers to later requests. An
    acquire that consists of two requests needs two such replies to succeed wrongly.
    """
    for count, calls in ((1, "an acquire times"), (2, "two acquires time")):
        hold_s = count * (THOROUGH_TIMEOUT_S if subject.thorough else TIMEOUT_S)
        script = Script(subject)
        script.timeout_s += hold_s
        grants = [f"timed-out-{number}" for number in range(count)]
        armed = script.last
        script.fault("late", HOLD_REPLY, for_s=hold_s, step=grants[0])
        script.last = armed
        for number, grant in enumerate(grants, 2):
            script.acquire(grant, VICTIM, key=f"k{number}")
        script.heal("late")
        script.acquire(BLOCKER, RIVAL)
        script.probe(CALL, VICTIM)
        for grant in (BLOCKER, *grants):
            script.release(grant)
        script.require(*(requirements.timed_out(grant, "the client") for grant in grants))
        title = f"{calls} out, and the replies arrive later"
        yield script.case(f"stale-replies-{count}", STALLED, title, event=STALLED, optional=True)


def _clocks(subject: LockUnderTest) -> Iterator[Case]:
    def jumps(name: str, jump_s: int, smaller: Case | None = None) -> Case:
        # A lock that compares clients' clocks fails if the holder's is behind or the rival's is ahead.
        client, role, direction = (RIVAL, "competing client", "forward") if jump_s > 0 else (VICTIM, "holder", "back")
        script = Script(subject, lease_s)
        script.probe("earlier", RIVAL)  # a token that is taken from the clock must not fall below this one
        script.fault("clock", CLIENT_CLOCK, client, options={"jump": jump_s * 10**9})
        script.hold(OWN, VICTIM, "the holder", retry_s=1)
        script.probe("witness", RIVAL, retry_s=1)
        script.release(OWN)
        script.heal("clock")
        if not subject.blocks:
            script.require(requirements.refused("witness", "the competing client"))
        return script.case(
            f"client-clock-{direction}{name}",
            CLOCK_JUMP,
            f"the {role}'s clock jumps {direction} by {format_duration(abs(jump_s) * 10**9)}",
            # The clients of one machine have one clock.
            waiver=CLIENT_CLOCKS.unless(subject.networked and CLOCKS not in subject.adapter.unpromised),
            fallback=smaller,
        )

    lease_s = math.ceil(max(LATE_S, subject.lease_s))
    for sign in (1, -1):
        yield jumps("-small", sign * (lease_s + SMALL_JUMP_S))
        yield jumps("", sign * 3600, jumps("", sign * 240))
