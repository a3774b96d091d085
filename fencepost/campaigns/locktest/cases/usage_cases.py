"""Test cases for the ways in which programs use a lock: names, several locks, threads and cancelled calls."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

from checker.bounds import LATE_S, STUCK_S
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import (
    BLOCKER,
    CALL,
    NO_FAULT,
    OWN,
    QUEUE_S,
    USAGE,
    holding,
)
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    KEY,
    NO_WAIVER,
    OF_CLIENTS,
    OTHER_KEY,
    RIVAL,
    STUCK,
    VICTIM,
    WITNESS,
    Case,
    Script,
    Waiver,
)
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_PAUSE

#: The time that an acquire which has survived its cancellation gets to take the lock, at the end and in each round.
SETTLE_S, ROUND_SETTLE_S = 0.7, 0.05
#: When a call is cancelled, round by round. At 0 that is its first await, where it races with any helper thread.
CANCEL_DELAYS_MS = (0, 0, 1, 0, 2, 0, 5, 0) * 3
#: What a lock need not keep without each word in its adapter's `safe_for`.
USAGE_WAIVERS = {
    "nesting": Waiver(OF_CLIENTS, "a nested acquire", "safe_for: [nesting]", ("second", "again")),
    "threads": Waiver(OF_CLIENTS, "a second thread", "safe_for: [threads]", ("second", "thread")),
    "fork": Waiver(OF_CLIENTS, "a fork", "safe_for: [fork]", ("fork",), usual=True),
    "cancellation": Waiver(STUCK.claims, "a cancelled call", "safe_for: [cancellation]", ("s1",)),
}


def cases(subject: LockUnderTest) -> Iterator[Case]:
    yield from _names(subject)
    yield from _several_locks(subject)
    if subject.adapter.form == "election" and not subject.blocks:
        yield _callback(subject)
    yield from _usage(subject)
    if "reuse" in subject.adapter.usages():
        yield _reuse(subject).reusing_objects()


def _callback(subject: LockUnderTest) -> Case:
    """Return a case in which the leader's callback raises. The library may step down or lead on, but not in between."""
    script = Script(subject)
    script.hold(OWN, VICTIM, "the tested candidate", callback_raises=True)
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
        script.hold("other", RIVAL, "the first holder", key=other)
        script.acquire_and_release(OWN, VICTIM, retry_s=STUCK_S)
        script.probe("witness", WITNESS, key=other)
        script.require(requirements.granted(OWN, "the second one"))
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
            script.hold(grant, VICTIM, "the holder of two locks", key=KEY if grant == OWN else OTHER_KEY)
        script.probe("third", VICTIM, key="k3")
        script.release("other")
        script.holder = OWN
        title = f"a client holds two locks, tries a third, and releases the {name} one"
        yield script.case(f"two-locks-{name}", USAGE, title, event="two locks")


def _usage(subject: LockUnderTest) -> Iterator[Case]:
    def waiver(promise: str) -> Waiver:
        return NO_WAIVER if promise in adapter.safe_for else USAGE_WAIVERS[promise]

    adapter = subject.adapter
    if "cancel" in adapter.usages():
        yield from (_cancelled(subject, call, waiver("cancellation")) for call in ("acquire", "release"))
    if "handover" in adapter.safe_for and "thread" in adapter.usages():
        yield _handover(subject)
    if not subject.kept_alive or subject.blocks:
        return
    yield _renewal_after_nesting(subject, waiver("nesting"))
    if "thread" in adapter.usages():
        yield _renewal_with_waiting_thread(subject, waiver("threads"))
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


def _renewal_after_nesting(subject: LockUnderTest, waiver: Waiver) -> Case:
    script = holding(subject)
    script.acquire("second", VICTIM, wait_s=0.0, thread=0)
    _hold_past_lease(script)
    title = "the holder reacquires, and the lock is held past its lease"
    return script.case("nesting-renewal", USAGE, title, waiver=waiver)


def _renewal_with_waiting_thread(subject: LockUnderTest, waiver: Waiver) -> Case:
    script = holding(subject)
    script.acquire("second", VICTIM, wait_s=script.expiry_s + EXPIRY_SLACK_S, thread=1)
    _hold_past_lease(script)
    title = "another thread waits, and the lock is held past its lease"
    return script.case("threads-renewal", USAGE, title, waiver=waiver, event="threads")


def _hold_past_lease(script: Script) -> None:
    """Let a rival try to take over while the second acquire runs, and then release both grants."""
    script.detach()
    script.take_over()
    script.release("second")
    script.give_back(OWN)


def _cancelled(subject: LockUnderTest, call: str, waiver: Waiver) -> Case:
    script = Script(subject, LATE_S)
    ids = (f"s{number}" for number in itertools.count(1))

    def turn(client: int, delay_ms: int | None = None) -> None:
        script.acquire(grant := next(ids), client, cancel_ms=delay_ms if call == "acquire" else None)
        script.use("release", grant, id=next(ids), cancel_ms=delay_ms if call == "release" else None)

    for delay_ms in CANCEL_DELAYS_MS:
        turn(VICTIM, delay_ms)
        script.sleep(ROUND_SETTLE_S)
        turn(RIVAL)  # a lock that was left held is refused here, before the client's next round can free it
    script.sleep(SETTLE_S)
    turn(RIVAL)
    script.require(requirements.cancelled)
    title = f"{'an' if call == 'acquire' else 'a'} {call} is cancelled at one of its awaits"
    title += "" if waiver.claims else " (the adapter's `safe_for` has `cancellation`)"
    return script.case(f"cancel-{call}", USAGE, title, waiver=waiver, optional=True)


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
