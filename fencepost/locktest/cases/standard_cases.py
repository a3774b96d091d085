"""Test cases that do not depend on the lock's requests: timing, client faults and usage patterns.

They affect only their own clients, so they can share a server.
"""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.locktest.cases.baseline_cases import BLOCKER, CALL, NO_FAULT, OWN, QUEUE_S
from fencepost.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    KEY,
    OTHER_KEY,
    RIVAL,
    STUCK_S,
    VICTIM,
    WITNESS,
    Case,
    Script,
)
from fencepost.locktest.cases.request_cases import STALLED, THOROUGH_TIMEOUT_S, TIMEOUT_S
from fencepost.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_CLOCK, CLIENT_DISCONNECT, CLIENT_KILL, CLIENT_PAUSE, DROP_REQUEST, HOLD_REPLY
from nemesis.step_signals import HEALED
from workloads import usage_patterns

KILLED = "client killed"
PAUSED = "client paused"
DISCONNECTED = "client disconnected"
CLOCK_JUMP = "client clock jumps"
USAGE = "usage patterns"
ROWS = (KILLED, PAUSED, DISCONNECTED, CLOCK_JUMP, USAGE)

JUMPS_NS = {"forward": 3600 * 10**9, "back": -3600 * 10**9}
#: Just past common hidden timeouts: 10 s, and in a thorough test 60 s and 300 s.
LONG_S, THOROUGH_LONG_S = 11, (65, 310)
#: More than the checker allows a call to overrun its wait, or a waiter to overlook a free lock.
LATE_S = 7.0


def cases(subject: LockUnderTest) -> Iterator[Case]:
    if not subject.adapter.makes_locks:
        yield from _waits(subject)
        yield from _names(subject)
    yield from _leases(subject)
    yield from _holder_faults(subject)
    if subject.networked:
        yield from _outages(subject)
        yield from _stale_replies(subject)
    yield from _clocks(subject)
    yield from _usage(subject)
    if "reuse" in subject.adapter.usages():
        yield from _reuse(subject)


def holding(subject: LockUnderTest, lease_s: float = 0) -> Script:
    """Return a script in which the client under test has acquired the lock."""
    script = Script(subject, lease_s)
    script.acquire(OWN, VICTIM)
    return script


def _blocked(subject: LockUnderTest, lease_s: float = 0) -> Script:
    script = Script(subject, lease_s)
    script.acquire(BLOCKER, RIVAL)
    return script


def _waits(subject: LockUnderTest) -> Iterator[Case]:
    for wait_s in (LONG_S, *(THOROUGH_LONG_S if subject.thorough else ())):
        script = _blocked(subject, wait_s + LATE_S + 2)
        script.timeout_s = LATE_S
        script.acquire(CALL, VICTIM, wait_s=wait_s)
        script.release(CALL)
        script.release(BLOCKER)
        yield script.case(f"wait-{wait_s}s", NO_FAULT, f"a client waits {wait_s} s for a lock that stays held")

    script = _blocked(subject, 3 * subject.lease_s + LATE_S)
    script.acquire(CALL, VICTIM, wait_s=script.lease_s, lease_s=subject.lease_s)
    script.detach()
    script.sleep(subject.lease_s + EXPIRY_SLACK_S)
    script.release(BLOCKER)
    script.join(CALL)
    script.probe("witness", RIVAL)
    script.release(CALL)
    yield script.case("wait-past-lease", NO_FAULT, "a client waits for longer than its own lease")

    script = _blocked(subject, 20)
    ahead = {WITNESS: 8.5, script.spare: 5.7, script.spare + 1: 3.0}
    for client, wait_s in (*ahead.items(), (VICTIM, 3.5)):
        script.acquire(f"waiter-{client}", client, wait_s=wait_s)
        script.detach()
        script.sleep(0.2)
    for client in (VICTIM, *ahead):
        script.release(f"waiter-{client}")
    script.release(BLOCKER)
    yield script.case("queue-gives-up", NO_FAULT, "the waiters ahead of a client give up one by one")

    script = _blocked(subject, 20)
    script.timeout_s = LATE_S
    script.acquire(CALL, VICTIM, wait_s=LATE_S + 1)
    script.detach()
    script.sleep(LATE_S)
    script.fault("pause", CLIENT_PAUSE)
    script.release(BLOCKER)
    script.acquire("takeover", RIVAL)
    script.heal("pause")
    script.release(CALL)
    script.release("takeover")
    yield script.case("waiter-overtaken", PAUSED, "a waiter is woken, but another client acquires the lock first")


def _names(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases that check that two locks with similar names do not block each other.

    Libraries turn names into keys, paths or numbers, and may lose a part of them on the way.
    """
    for name, prefix, title in (
        ("dot", "job.", "two lock names differ only after a dot"),
        ("long", "job-" * 10, "two long lock names differ only at the end"),
    ):
        script = holding(subject, 2 * LATE_S)
        script.acquire("other", RIVAL, key=OTHER_KEY, retry_s=STUCK_S)
        script.release("other")
        script.release(OWN)
        yield script.case(f"names-{name}", NO_FAULT, title, event="names").prefixed(prefix)


def _leases(subject: LockUnderTest) -> Iterator[Case]:
    for hold_s in (0, *(THOROUGH_LONG_S if subject.thorough and subject.promises.lease != "ends" else ())):
        script = holding(subject)
        script.sleep(hold_s)
        script.take_over()
        script.late_release(OWN)
        name = f"hold-{hold_s}s" if hold_s else "overrun"
        yield script.case(
            name, NO_FAULT, f"the holder keeps the lock {f'for {hold_s} s' if hold_s else 'past its lease'}"
        )
    if subject.promises.lease != "ends":
        return
    for hold_s in THOROUGH_LONG_S if subject.thorough else ():
        script = holding(subject, hold_s + LATE_S)
        script.sleep(hold_s)
        script.probe("witness", RIVAL)
        script.release(OWN)
        yield script.case(f"hold-{hold_s}s", NO_FAULT, f"the holder keeps the lock for {hold_s} s of a longer lease")
    for name, lease_s in (("fractional-lease", int(subject.lease_s) - 0.05), ("subsecond-lease", 0.5)):
        script = Script(subject)
        script.probe("warm-rival", RIVAL)  # the time that it takes to connect would hide an early expiry
        script.acquire(OWN, VICTIM, lease_s=lease_s)
        script.question(OWN)
        script.acquire("waiter", RIVAL, wait_s=script.lease_s + LATE_S, lease_s=lease_s)
        script.release("waiter")  # releasing the first grant too would exempt a waiter that slept until then
        yield script.case(
            name, NO_FAULT, f"a lease of {lease_s:g} s expires while another client waits", event="fraction"
        )


def _holder_faults(subject: LockUnderTest) -> Iterator[Case]:
    script = _blocked(subject)
    script.acquire(CALL, VICTIM, wait_s=script.expiry_s + LATE_S + 2)
    script.detach()
    script.sleep(QUEUE_S)
    script.fault("kill", CLIENT_KILL, RIVAL, for_s=0.5)
    script.release(CALL)
    yield script.case("holder-killed", KILLED, "the holder is killed while another client waits")

    for name, row, title, mode in (
        ("holder-paused", PAUSED, "the holder is paused", None),
        ("holder-cut-off", DISCONNECTED, "the holder's connections go silent", "silent"),
        ("holder-reset", DISCONNECTED, "the holder's connections are refused", "reset"),
    ):
        if mode and not subject.networked:
            continue
        script = holding(subject)
        script.fault("fault", CLIENT_DISCONNECT if mode else CLIENT_PAUSE, options={"mode": mode} if mode else None)
        script.take_over()
        script.heal("fault")
        script.sleep(QUEUE_S if subject.kept_alive else 0)  # time for the library to notice its loss
        script.late_release(OWN)
        yield script.case(name, row, f"{title} until its lock expires")


def _outages(subject: LockUnderTest) -> Iterator[Case]:
    # One lost message does not expose a lock that fails open only once its retries or its health check have failed.
    modes = () if subject.adapter.makes_locks else (("reset", "are refused"), ("silent", "go silent"))
    for mode, title in modes:
        script = _blocked(subject, 2 * LATE_S)
        script.fault("outage", CLIENT_DISCONNECT, for_s=LATE_S, options={"mode": mode})
        script.acquire(CALL, VICTIM)
        script.heal("outage")
        script.release(CALL)
        script.release(BLOCKER)
        title = f"a client tries a held lock while its connections {title}"
        yield script.case(f"acquire-in-outage-{mode}", DISCONNECTED, title, event="acquire in outage")

    script = holding(subject, LONG_S)
    script.fault("outage", CLIENT_DISCONNECT, for_s=LATE_S, options={"mode": "reset"})
    script.use("release", OWN, id=CALL)
    script.heal("outage")
    script.release(OWN)
    # A release that reports nothing is best effort: if it fails, a fixed lease is meant to expire instead.
    best_effort = "answers" in subject.adapter.unpromised and subject.promises.lease == "ends"
    title = "a release during an outage is retried afterwards"
    yield script.case("release-in-outage", DISCONNECTED, title, promised=not best_effort)

    if subject.promises.lease == "ends":
        # A fallback that skips the owner check does harm only once the lock has changed hands.
        script = holding(subject)
        script.take_over()
        armed = script.last
        script.fault("lost", DROP_REQUEST, step=CALL)
        script.last = armed
        script.use("release", OWN, id=CALL)
        script.probe("witness", WITNESS)
        script.release("takeover")
        yield script.case("late-release-lost", DISCONNECTED, "a release is lost after the lock has changed hands")

    if subject.thorough and subject.promises.lease == "renewed":
        script = holding(subject, 45)
        script.fault("renewal", DROP_REQUEST)
        script.fault("outage", CLIENT_DISCONNECT, for_s=10, options={"mode": "reset"})
        script.join("outage" + HEALED)
        script.take_over()
        script.late_release(OWN)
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
        grants, armed = [f"timed-out-{number}" for number in range(count)], script.last
        script.fault("late", HOLD_REPLY, for_s=hold_s, step=grants[0])
        script.last = armed
        for number, grant in enumerate(grants, 2):
            script.acquire(grant, VICTIM, key=f"k{number}")
        script.heal("late")
        script.acquire(BLOCKER, RIVAL)
        script.probe(CALL, VICTIM)
        for grant in (BLOCKER, *grants):
            script.release(grant)
        yield script.case(
            f"stale-replies-{count}", STALLED, f"{calls} out, and the replies arrive later", event=STALLED
        )


def _clocks(subject: LockUnderTest) -> Iterator[Case]:
    for direction, jump_ns in JUMPS_NS.items():
        # A lock that compares clients' clocks fails if the holder's is behind or the rival's is ahead.
        client, role = (RIVAL, "competing client") if jump_ns > 0 else (VICTIM, "holder")
        script = Script(subject, LATE_S)
        script.fault("clock", CLIENT_CLOCK, client, options={"jump": jump_ns})
        script.acquire(OWN, VICTIM)
        script.probe("witness", RIVAL, retry_s=1)
        script.release(OWN)
        script.heal("clock")
        yield script.case(
            f"client-clock-{direction}",
            CLOCK_JUMP,
            f"the {role}'s clock jumps {direction} by an hour",
            promised=subject.networked,  # the clients of one machine have one clock
        )


def _usage(subject: LockUnderTest) -> Iterator[Case]:
    adapter = subject.adapter
    lease_s = max(LATE_S, subject.lease_s)
    for usage in usage_patterns.cases(adapter.usages(), adapter.safe_for, KEY, round(lease_s * 1000)):
        script = Script(subject, lease_s)
        for step in usage.steps:
            script.add(step)
        yield script.case(usage.name, USAGE, usage.title, promised=usage.promised)
    if not subject.kept_alive or adapter.makes_locks:
        return
    for promise, thread in (("nesting", 0), *([("threads", 1)] if "thread" in adapter.usages() else [])):
        script = holding(subject)
        script.acquire("second", VICTIM, wait_s=thread * (script.expiry_s + EXPIRY_SLACK_S), thread=thread)
        script.detach()
        script.take_over()
        script.release("second")
        script.late_release(OWN)
        title = f"{'another thread waits' if thread else 'the holder reacquires'}, and the lock is held past its lease"
        yield script.case(f"{promise}-renewal", USAGE, title, promised=promise in adapter.safe_for)
    if subject.can("held"):
        script = holding(subject)
        script.fault("pause", CLIENT_PAUSE)
        script.take_over()
        script.release("takeover")
        script.heal("pause")
        script.sleep(QUEUE_S)
        script.use("lost", OWN)
        script.acquire("again", VICTIM, retry_s=script.expiry_s + LATE_S, reuse="reuse" in adapter.usages())
        script.probe("witness", WITNESS)
        script.release("again")
        title = "a holder that has lost the lock acquires it again without a release"
        # To a reentrant lock this is a nested acquire.
        yield script.case("again-after-loss", USAGE, title, promised="nesting" in adapter.safe_for)


def _reuse(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases that acquire with the same lock object after an expiry or a connection error, as programs do."""

    def again(script: Script, name: str, title: str) -> Case:
        script.acquire("again", VICTIM, retry_s=script.expiry_s + STUCK_S, reuse=True)
        script.probe("after-reuse", WITNESS)
        script.release("again")
        return script.case(f"reuse-after-{name}", USAGE, f"a lock object is used again after {title}", event="reuse")

    script = holding(subject)
    script.fault("pause", CLIENT_PAUSE)
    script.take_over()
    script.heal("pause")
    script.sleep(QUEUE_S)
    script.late_release(OWN)
    yield again(script, "loss", "its grant expired")

    if subject.networked:
        script = Script(subject)
        armed = script.last
        script.fault("lost", DROP_REQUEST, step=CALL)
        script.last = armed
        script.acquire(CALL, VICTIM)
        script.release(CALL)
        yield again(script, "error", "a connection error")
