"""Test cases that do not depend on the lock's requests: timing, client faults and usage patterns.

They affect only their own clients, so they can share a server.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from checker.bounds import LATE_S, STUCK_S
from checker.operations import UNLIMITED
from cluster.libraries.adapter_metadata import CLOCKS
from cluster.quantities import format_duration
from fencepost.locktest.cases import contention_cases, file_race_cases, requirements
from fencepost.locktest.cases.baseline_cases import BLOCKER, CALL, KILLED, NO_FAULT, OWN, PAUSED, QUEUE_S
from fencepost.locktest.cases.case_scenario import (
    EVERY_CLAIM,
    EXPIRY_SLACK_S,
    KEY,
    NO_WAIVER,
    OTHER_KEY,
    RIVAL,
    STUCK,
    VICTIM,
    WITNESS,
    Case,
    Script,
    Waiver,
)
from fencepost.locktest.cases.request_cases import STALLED, THOROUGH_TIMEOUT_S, TIMEOUT_S
from fencepost.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_CLOCK, CLIENT_DISCONNECT, CLIENT_KILL, CLIENT_PAUSE, DROP_REQUEST, HOLD_REPLY
from nemesis.step_signals import HEALED
from workloads import usage_patterns

DISCONNECTED = "client disconnected"
CLOCK_JUMP = "client clock jumps"
USAGE = "usage patterns"
ROWS = (contention_cases.CONTENTION, KILLED, PAUSED, DISCONNECTED, CLOCK_JUMP, USAGE)

JUMPS_NS = {"forward": 3600 * 10**9, "back": -3600 * 10**9}
#: A clock that is off by just over a lease. Some servers reject one that is off by minutes.
SMALL_JUMP_S = 13
#: Just past common hidden timeouts: 10 s, and in a thorough test 60 s and 300 s.
LONG_S, THOROUGH_LONG_S = 11, (65, 310)
SHORT_WAITS_S = (0.001, 0.4)
#: Records that several holders share are often given a lifetime of one to three leases.
BUSY_LEASES = 4
CLIENT_CLOCKS = Waiver(EVERY_CLAIM, "a client's clock jump", usual=True)
#: What a lock need not keep without each word in its adapter's `safe_for`.
USAGE_WAIVERS = {
    "nesting": Waiver(EVERY_CLAIM, "a nested acquire"),
    "threads": Waiver(EVERY_CLAIM, "a second thread"),
    "fork": Waiver(EVERY_CLAIM, "a fork", usual=True),
    "cancellation": STUCK._replace(reason="a cancelled call"),
}


def cases(subject: LockUnderTest) -> Iterator[Case]:
    yield from contention_cases.cases(subject)
    yield from file_race_cases.cases(subject)
    yield from _names(subject)
    if subject.blocks:
        yield from _blocked_waits(subject)
    else:
        yield from _waits(subject)
        yield _callback(subject) if subject.adapter.form == "election" else _unlimited_waits(subject)
    yield from _several_locks(subject)
    yield from _leases(subject)
    yield from _sharing(subject)
    yield from _holder_faults(subject)
    if subject.networked:
        yield from _outages(subject)
        yield from _stale_replies(subject)
    yield from _clocks(subject)
    yield from _usage(subject)
    if "reuse" in subject.adapter.usages():
        yield _reuse(subject)


def holding(subject: LockUnderTest, lease_s: float = 0) -> Script:
    """Return a script in which the client under test has acquired the lock."""
    script = Script(subject, lease_s)
    script.acquire(OWN, VICTIM)
    script.require(requirements.granted(OWN, "the tested client"))
    return script


def _blocked(subject: LockUnderTest, lease_s: float = 0) -> Script:
    script = Script(subject, lease_s)
    script.acquire(BLOCKER, RIVAL)
    script.require(requirements.granted(BLOCKER, "the first holder"))
    return script


def _blocked_waits(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases in which an acquire without a limit outlasts a hidden one, and must not enter without the lock."""
    for wait_s in (LONG_S, *(THOROUGH_LONG_S if subject.thorough else ())):
        script = _blocked(subject, 0 if subject.kept_alive else wait_s + LATE_S)
        script.timeout_s += wait_s
        script.acquire(CALL, VICTIM)
        script.detach()
        script.sleep(wait_s)
        script.release(BLOCKER)
        script.join(CALL)
        script.require(requirements.blocked(CALL, "the waiter"))
        yield script.case(f"wait-{wait_s}s", NO_FAULT, f"a client waits {wait_s} s for a lock that stays held")


def _waits(subject: LockUnderTest) -> Iterator[Case]:
    for wait_s in (LONG_S, *(THOROUGH_LONG_S if subject.thorough else ())):
        script = _blocked(subject, 0 if subject.kept_alive else wait_s + LATE_S + 2)
        script.timeout_s = LATE_S
        script.acquire(CALL, VICTIM, wait_s=wait_s)
        script.require(requirements.timed(CALL))
        yield script.case(f"wait-{wait_s}s", NO_FAULT, f"a client waits {wait_s} s for a lock that stays held")

    # Many servers take a limit of 0 to mean none, which is what a short wait becomes once it is rounded or used up.
    script = _blocked(subject, 0 if subject.kept_alive else 3 * LATE_S)
    script.timeout_s, script.latency_ms = LATE_S, subject.networked * contention_cases.LATENCY_MS
    for place in script.in_parallel(len(SHORT_WAITS_S)):
        script.acquire(waiter := f"waiter-{place}", (VICTIM, WITNESS)[place], wait_s=SHORT_WAITS_S[place])
        script.require(requirements.refused(waiter, "a waiter"))
    yield script.case("wait-briefly", NO_FAULT, "clients wait for less than a second, and for less than a round trip")

    # Both clients ask for the same lease, because some locks have only one per key. If it is fixed, the holder cannot
    # outlast the waiter's, so the competing client watches whether the waiter's grant ends early.
    fixed = subject.promises.lease == "ends"
    script = _blocked(subject, 2 * subject.lease_s * fixed)
    script.acquire(CALL, VICTIM, wait_s=script.lease_s + EXPIRY_SLACK_S + LATE_S)
    script.detach()
    script.sleep(0.7 * script.lease_s if fixed else script.lease_s + EXPIRY_SLACK_S)
    script.release(BLOCKER)
    script.join(CALL)
    script.require(requirements.blocked(CALL, "the waiter"))
    if fixed:
        script.refill()
        script.take_over()
        script.give_back(CALL)
    yield script.case("wait-past-lease", NO_FAULT, "a client waits for most or all of its own lease, and then holds")

    # A limit that starts again whenever the queue moves is overrun by the longest wait ahead, if that is shorter.
    script = _blocked(subject, 0 if subject.kept_alive else 30)
    waits = {WITNESS: LATE_S + 2, script.spare: LATE_S / 2, VICTIM: LATE_S + 3}
    contention_cases.connect(script, list(waits))
    for place in script.in_parallel(len(waits)):
        client = list(waits)[place]
        script.sleep(0.3 * place)
        script.acquire(f"waiter-{client}", client, wait_s=waits[client])
        script.release(f"waiter-{client}")
    script.require(requirements.timed(f"waiter-{VICTIM}"))
    yield script.case("queue-gives-up", NO_FAULT, "the waiters ahead of a client give up one by one")

    script = _blocked(subject, 0 if subject.kept_alive else 20)
    script.timeout_s = LATE_S
    script.acquire(CALL, VICTIM, wait_s=LATE_S + 1)
    script.detach()
    script.sleep(LATE_S)
    script.fault("pause", CLIENT_PAUSE)
    script.release(BLOCKER)
    script.acquire("takeover", RIVAL)
    script.heal("pause")
    script.release(CALL)
    script.require(requirements.waiting_at_fault(CALL, "the waiter"), requirements.answered("takeover", "the other"))
    yield script.case("waiter-overtaken", PAUSED, "a waiter is woken, but another client asks for the lock first")


def _unlimited_waits(subject: LockUnderTest) -> Case:
    """Return a case that shows whether the adapter can wait without a limit, followed by cases that rely on it."""

    def waits(name: str, title: str, seconds: float, holder: int = RIVAL, **usage: int) -> Case:
        script = Script(subject, 0 if subject.kept_alive else seconds + LATE_S)
        script.acquire(BLOCKER, holder)
        script.acquire(CALL, VICTIM, wait_s=UNLIMITED, **usage)
        script.detach()
        script.sleep(seconds)
        script.release(BLOCKER)
        script.join(CALL)
        first = name == "wait-unlimited"
        script.require(requirements.kept_waiting(CALL) if first else requirements.blocked(CALL, "the waiter"))
        return script.case(name, USAGE if usage else NO_FAULT, title, event="unlimited wait")

    then = [waits("wait-unlimited-long", f"a client waits {LONG_S} s without a limit", LONG_S)]
    if "threads" in subject.adapter.safe_for and "thread" in subject.adapter.usages():
        title = "a thread waits without a limit for another thread of its client"
        then.append(waits("wait-unlimited-thread", title, 2 * QUEUE_S, VICTIM, thread=1))
    # An adapter that does not know the value may well raise.
    first = waits("wait-unlimited", "a client waits without a limit", 2 * QUEUE_S).safety_only()
    return replace(first, then=tuple(then), optional=True)


def _callback(subject: LockUnderTest) -> Case:
    """Return a case in which the leader's callback raises. The library may step down or lead on, but not in between."""
    script = Script(subject)
    script.acquire(OWN, VICTIM, callback_raises=True)
    script.require(requirements.granted(OWN, "the tested candidate"))
    script.take_over()
    script.sleep(script.lease_s + EXPIRY_SLACK_S)
    script.release(OWN)
    return script.case("callback-raises", USAGE, "the leader's callback raises an exception").safety_only()


def _names(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases that check that two locks with similar names do not block each other.

    Libraries turn names into keys, paths or numbers, and may lose a part of them on the way.
    """
    for name, prefix, other, title in (
        ("dot", "job.", OTHER_KEY, "two lock names differ only after a dot"),
        ("long", "job-" * 10, OTHER_KEY, "two long lock names differ only at the end"),
        ("prefix", "", f"{KEY}0", "one lock's name is the start of another's"),
    ):
        script = Script(subject, 0 if subject.kept_alive else 2 * LATE_S)
        script.acquire("other", RIVAL, key=other)
        script.acquire(OWN, VICTIM, retry_s=STUCK_S)
        script.release(OWN)
        script.probe("witness", WITNESS, key=other)
        script.require(requirements.granted("other", "the first holder"), requirements.granted(OWN, "the second one"))
        yield script.case(f"names-{name}", NO_FAULT, title, event="names").prefixed(prefix)


def _several_locks(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases about state that a lock wrongly shares between keys, or wrongly takes to be shared by processes."""
    script = holding(subject, 0 if subject.kept_alive else LATE_S)
    script.holder = OWN
    title = "clients that were started separately compete"  # forks have the same `hash()` of a name, for example
    yield script.case("separate-processes", NO_FAULT, title, forks=False)
    if subject.adapter.form == "election" or subject.blocks:
        return
    for name, grants in (("inner", (OWN, "other")), ("outer", ("other", OWN))):
        script = Script(subject, 0 if subject.kept_alive else LATE_S)
        script.acquire(BLOCKER, RIVAL, key="k3")
        for grant in grants:
            script.acquire(grant, VICTIM, key=KEY if grant == OWN else OTHER_KEY)
        script.probe("third", VICTIM, key="k3")
        script.release("other")
        script.holder = OWN
        script.require(*(requirements.granted(grant, "the holder of two locks") for grant in grants))
        title = f"a client holds two locks, tries a third, and releases the {name} one"
        yield script.case(f"two-locks-{name}", USAGE, title, event="two locks")


def _leases(subject: LockUnderTest) -> Iterator[Case]:
    if subject.can("held") or subject.can("renew"):
        script = holding(subject)
        script.question(OWN)
        script.holder = OWN
        yield script.case("asked", NO_FAULT, "the holder checks or renews its lock, and keeps it")
    for hold_s in (0, *(THOROUGH_LONG_S if subject.thorough and subject.promises.lease != "ends" else ())):
        script = holding(subject)
        script.sleep(hold_s)
        script.take_over()
        script.give_back(OWN)
        name = f"hold-{hold_s}s" if hold_s else "overrun"
        yield script.case(
            name, NO_FAULT, f"the holder keeps the lock {f'for {hold_s} s' if hold_s else 'past its lease'}"
        )
    if subject.promises.lease != "ends":
        return
    for hold_s in THOROUGH_LONG_S if subject.thorough else ():
        script = holding(subject, hold_s + LATE_S)
        script.sleep(hold_s)
        script.holder = OWN
        yield script.case(f"hold-{hold_s}s", NO_FAULT, f"the holder keeps the lock for {hold_s} s of a longer lease")
    if subject.can("renew"):
        script = holding(subject)
        for number in range(3):
            script.sleep(script.lease_s / 2)
            script.use("renew", OWN, id=f"renew-{number}")
            script.require(requirements.succeeded(f"renew-{number}", "a renewal"))
        script.refill()
        script.take_over()
        script.give_back(OWN)
        yield script.case("renewals", NO_FAULT, "the holder renews its lease three times, and then lets it expire")
    for name, lease_s in (("fractional-lease", int(subject.lease_s) - 0.05), ("subsecond-lease", 0.5)):
        script = Script(subject)
        contention_cases.connect(script, [RIVAL])
        key = KEY if subject.promises.permits > 1 else "k4"  # the ending's lease differs, and a key may have only one
        script.acquire(OWN, VICTIM, lease_s=lease_s, key=key)
        script.question(OWN)
        script.acquire("waiter", RIVAL, wait_s=script.lease_s + LATE_S, lease_s=lease_s, key=key)
        script.release("waiter")
        # A release would exempt a waiter that slept until then. Without one, the process may refuse to acquire again.
        script.fault("kill", CLIENT_KILL, for_s=0.5)
        script.join("kill" + HEALED)
        script.require(requirements.granted(OWN, "the first holder"), requirements.granted("waiter", "the waiter"))
        yield script.case(
            name, NO_FAULT, f"a lease of {lease_s:g} s expires while another client waits", event="fraction"
        )


def _sharing(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases in which one of several holders leaves, and the others must keep the lock."""
    promises = subject.promises
    if promises.permits > 1 and promises.lease == "ends":
        script = Script(subject, 2 * subject.lease_s)
        script.sleep(0.6 * script.lease_s)
        script.acquire(OWN, VICTIM)
        script.holder = OWN
        script.sleep(0.6 * script.lease_s)
        script.refill()
        yield script.case("older-permits-expire", NO_FAULT, "the other permits expire before the newest")
    if (promises.permits > 1 or promises.shared) and promises.lease == "ends" and not subject.blocks:
        yield _never_free(subject)
    if not promises.shared:
        return
    for name, title in (("first", "the first reader releases"), ("second", "the second reader releases")):
        script = Script(subject, 0 if subject.kept_alive else LATE_S)
        script.acquire("first", VICTIM, shared=True)
        script.acquire("second", RIVAL, shared=True, retry_s=STUCK_S)
        script.require(requirements.granted("first", "a reader"), requirements.granted("second", "a second reader"))
        script.release(name)
        (script.holder,) = script.unreleased()
        yield script.case(f"readers-{name}-leaves", NO_FAULT, f"{title}, and the other stays", event="readers")
    if promises.lease == "ends":
        script = Script(subject)
        script.acquire(OWN, VICTIM, shared=True)
        script.take_over()
        script.release("takeover")
        script.acquire("second", RIVAL, shared=True)
        script.holder = "second"
        script.give_back(OWN)
        title = "a reader releases after its lease, when another client reads"
        yield script.case("readers-late-release", NO_FAULT, title, event="readers")
    if promises.lease != "never":
        script = Script(subject, 2 * subject.lease_s)
        script.acquire("first", VICTIM, shared=True)
        script.sleep(0.6 * script.lease_s)
        script.acquire("second", RIVAL, shared=True)
        script.holder = "second"
        script.fault("kill", CLIENT_KILL, for_s=0.5)
        script.sleep(0.6 * script.lease_s)
        yield script.case("reader-killed", KILLED, "the first reader is killed and expires, and the second stays")


def _never_free(subject: LockUnderTest) -> Case:
    """Return a case in which holders replace one another, so that the lock's record outlives several leases."""
    script, shared = Script(subject), subject.promises.shared
    clients = (VICTIM, RIVAL)
    script.acquire("turn-0", VICTIM, shared=shared)
    for turn in range(1, 3 * BUSY_LEASES + 1):
        script.sleep(script.lease_s / 3)
        script.probe(f"witness-{turn}", WITNESS)
        if not shared:  # the other permits keep it in use meanwhile
            script.release(f"turn-{turn - 1}")
        script.acquire(f"turn-{turn}", clients[turn % 2], shared=shared, retry_s=1)
        if shared:
            script.release(f"turn-{turn - 1}")
        script.refill()
    script.require(requirements.refused(f"witness-{turn}", "one holder too many"))
    return script.case("never-free", NO_FAULT, f"holders replace one another for {BUSY_LEASES} leases")


def _holder_faults(subject: LockUnderTest) -> Iterator[Case]:
    script = holding(subject)
    script.release(OWN)  # renewals that go on after this would keep the next holder's lease alive
    script.acquire(BLOCKER, RIVAL, retry_s=script.expiry_s + EXPIRY_SLACK_S)
    script.require(requirements.granted(BLOCKER, "the holder"))
    script.acquire(CALL, VICTIM, wait_s=script.expiry_s + LATE_S + 2)
    script.detach()
    script.sleep(QUEUE_S)
    script.fault("kill", CLIENT_KILL, RIVAL, for_s=0.5)
    script.join(CALL)
    script.require(requirements.waiting_at_fault(CALL, "the other client"))
    title, endless = "the holder is killed while another client waits", subject.promises.lease == "never"
    yield script.case("holder-killed", KILLED, title, optional=endless)  # such a lock cannot reach the ending

    if not subject.blocks:
        script = _blocked(subject, 0 if subject.kept_alive else LONG_S)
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
        script.take_over()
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
        script = _blocked(subject, 2 * LATE_S)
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
    title = "a release during an outage is retried afterwards"
    yield script.case("release-in-outage", DISCONNECTED, title, waiver=STUCK.unless(not best_effort))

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
        script.acquire(OWN, VICTIM, retry_s=1)
        script.probe("witness", RIVAL, retry_s=1)
        script.release(OWN)
        script.heal("clock")
        script.require(requirements.granted(OWN, "the holder"))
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


def _usage(subject: LockUnderTest) -> Iterator[Case]:
    def waiver(promise: str | None) -> Waiver:
        return NO_WAIVER if promise is None or promise in adapter.safe_for else USAGE_WAIVERS[promise]

    adapter = subject.adapter
    lease_s = max(LATE_S, subject.lease_s)
    for usage in usage_patterns.cases(adapter.usages(), adapter.safe_for, KEY, round(lease_s * 1000)):
        script = Script(subject, lease_s)
        for step in usage.steps:
            script.add(step)
        cancels = any(step.cancel_ms is not None for step in usage.steps)
        script.require(*[requirements.cancelled] * cancels)
        yield script.case(usage.name, USAGE, usage.title, waiver=waiver(usage.promise), optional=cancels)
    if "handover" in adapter.safe_for and "thread" in adapter.usages():
        yield _handover(subject)
    if not subject.kept_alive or subject.blocks:
        return
    for promise, thread in (("nesting", 0), *([("threads", 1)] if "thread" in adapter.usages() else [])):
        script = holding(subject)
        script.acquire("second", VICTIM, wait_s=thread * (script.expiry_s + EXPIRY_SLACK_S), thread=thread)
        script.detach()
        script.take_over()
        script.release("second")
        script.give_back(OWN)
        title = f"{'another thread waits' if thread else 'the holder reacquires'}, and the lock is held past its lease"
        event = promise if thread else None
        yield script.case(f"{promise}-renewal", USAGE, title, waiver=waiver(promise), event=event)
    if subject.can("held"):
        script = holding(subject)
        script.fault("pause", CLIENT_PAUSE)
        script.take_over()
        script.release("takeover")
        script.heal("pause")
        script.sleep(QUEUE_S)
        script.use("lost", OWN)
        script.acquire("again", VICTIM, retry_s=script.expiry_s + LATE_S, reuse="reuse" in adapter.usages())
        script.abandon(OWN)
        title = "a holder that has lost the lock acquires it again without a release"
        # To a reentrant lock this is a nested acquire.
        yield _after_loss(script, "again-after-loss", title, waiver=waiver("nesting"))


def _handover(subject: LockUnderTest) -> Case:
    script = holding(subject, 0 if subject.kept_alive else 2 * LATE_S)
    script.use("release", OWN, id=CALL, thread=1)
    script.require(requirements.succeeded(CALL, "the other thread's release"))
    return script.case("handover", USAGE, "another thread releases the lock (the adapter's `safe_for` has `handover`)")


def _reuse(subject: LockUnderTest) -> Case:
    """Return a case that acquires with the same lock object after its grant has expired, as programs do."""
    script = holding(subject)
    script.fault("pause", CLIENT_PAUSE)
    script.take_over()
    script.heal("pause")
    script.sleep(QUEUE_S)
    script.late_release(OWN)
    script.acquire("again", VICTIM, retry_s=script.expiry_s + STUCK_S, reuse=True)
    script.holder = "again"
    return _after_loss(script, "reuse-after-loss", "a lock object is used again after its grant expired", event="reuse")


def _after_loss(script: Script, name: str, title: str, **fields: Any) -> Case:
    """Finish a case whose paused holder must have lost its lock. Only a lease guarantees that it does."""
    script.require(requirements.granted("takeover", "the competing client"))
    return script.case(name, USAGE, title, optional=script.subject.promises.lease not in ("ends", "renewed"), **fields)
