"""Test cases in which a client waits for a held lock: for long, briefly, in a queue, or without a limit."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from checker.bounds import LATE_S
from checker.operations import UNLIMITED
from fencepost.campaigns.locktest.cases import contention_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import (
    BLOCKER,
    CALL,
    LONG_S,
    NO_FAULT,
    PAUSED,
    QUEUE_S,
    THOROUGH_LONG_S,
    USAGE,
    held_by_rival,
)
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    RIVAL,
    VICTIM,
    WITNESS,
    Case,
    Script,
)
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_PAUSE

SHORT_WAITS_S = (0.001, 0.4)
_NO_UNLIMITED_WAIT = "an acquire with a wait_s of -1, for no limit, did not wait for the holder's release"
_UNTIMELY = "a wait without a limit ended early, which is a failure only where `timely` is promised"


def cases(subject: LockUnderTest) -> Iterator[Case]:
    if subject.blocks:
        yield from _blocked_waits(subject)
        return
    yield from _waits(subject)
    if subject.adapter.form != "election":
        yield _unlimited_waits(subject)


def _release_after(script: Script, seconds: float) -> None:
    script.detach()
    script.sleep(seconds)
    script.release(BLOCKER)
    script.join(CALL)


def _blocked_waits(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases in which an acquire without a limit outlasts a hidden one, and must not enter without the lock."""
    for wait_s in (LONG_S, *(THOROUGH_LONG_S if subject.thorough else ())):
        script = held_by_rival(subject, 0 if subject.kept_alive else wait_s + LATE_S)
        script.timeout_s += wait_s
        script.acquire(CALL, VICTIM)
        _release_after(script, wait_s)
        script.require(requirements.blocked(CALL, "the waiter"))
        yield script.case(f"wait-{wait_s}s", NO_FAULT, f"a client waits {wait_s} s for a lock that stays held")


def _waits(subject: LockUnderTest) -> Iterator[Case]:
    for wait_s in (LONG_S, *(THOROUGH_LONG_S if subject.thorough else ())):
        script = held_by_rival(subject, 0 if subject.kept_alive else wait_s + LATE_S + 2)
        script.timeout_s = LATE_S
        script.acquire(CALL, VICTIM, wait_s=wait_s)
        script.require(requirements.timed(CALL))
        yield script.case(f"wait-{wait_s}s", NO_FAULT, f"a client waits {wait_s} s for a lock that stays held")

    # Many servers take a limit of 0 to mean none, which is what a short wait becomes once it is rounded or used up.
    script = held_by_rival(subject, 0 if subject.kept_alive else 3 * LATE_S)
    script.timeout_s = LATE_S
    script.latency_ms = subject.networked * contention_cases.LATENCY_MS
    for place in script.in_parallel(len(SHORT_WAITS_S)):
        script.acquire(waiter := f"waiter-{place}", (VICTIM, WITNESS)[place], wait_s=SHORT_WAITS_S[place])
        script.require(requirements.refused(waiter, "a waiter"))
    yield script.case("wait-briefly", NO_FAULT, "clients wait for less than a second, and for less than a round trip")

    # Both clients ask for the same lease, because some locks have only one per key. If it is fixed, the holder cannot
    # outlast the waiter's, so the competing client watches whether the waiter's grant ends early.
    fixed = subject.promises.lease == "ends"
    script = held_by_rival(subject, 2 * subject.lease_s * fixed)
    script.acquire(CALL, VICTIM, wait_s=script.lease_s + EXPIRY_SLACK_S + LATE_S)
    _release_after(script, 0.7 * script.lease_s if fixed else script.lease_s + EXPIRY_SLACK_S)
    script.require(requirements.blocked(CALL, "the waiter"))
    if fixed:
        script.refill()
        script.take_over()
        script.give_back(CALL)
    yield script.case("wait-past-lease", NO_FAULT, "a client holds the lock after a long wait")

    # A limit that starts again whenever the queue moves is overrun by the longest wait ahead, if that is shorter.
    script = held_by_rival(subject, 0 if subject.kept_alive else 30)
    waits = {WITNESS: LATE_S + 2, script.spare: LATE_S / 2, VICTIM: LATE_S + 3}
    contention_cases.connect(script, list(waits))
    for place in script.in_parallel(len(waits)):
        client = list(waits)[place]
        script.sleep(0.3 * place)
        script.acquire_and_release(f"waiter-{client}", client, wait_s=waits[client])
    script.require(requirements.timed(f"waiter-{VICTIM}"))
    yield script.case("queue-gives-up", NO_FAULT, "the waiters ahead of a client give up one by one")

    script = held_by_rival(subject, 0 if subject.kept_alive else 20)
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

    def waits(name: str, title: str, seconds: float, holder: int = RIVAL, **usage: Any) -> Case:
        script = Script(subject, 0 if subject.kept_alive else seconds + LATE_S)
        script.acquire(BLOCKER, holder)
        script.acquire(CALL, VICTIM, wait_s=UNLIMITED, **usage)
        _release_after(script, seconds)
        # Once the adapter has shown that it can wait so, giving up violates `timely`, unless that is unpromised.
        is_first = name == "wait-unlimited"
        script.require(
            requirements.kept_waiting(CALL, _NO_UNLIMITED_WAIT if is_first else _UNTIMELY, may_raise=is_first)
        )
        return script.case(name, USAGE if usage else NO_FAULT, title, event="unlimited wait")

    then = [waits("wait-unlimited-long", f"a client waits {LONG_S} s without a limit", LONG_S)]
    if "threads" in subject.adapter.safe_for and "thread" in subject.adapter.usages():
        title = "a thread waits without a limit for another thread of its client"
        then.append(waits("wait-unlimited-thread", title, 2 * QUEUE_S, VICTIM, thread=1))
    # An adapter that does not know the value may well raise, but does so at once.
    first = waits("wait-unlimited", "a client waits without a limit", 2 * QUEUE_S).safety_only()
    return replace(first, then=tuple(then), optional=True)
