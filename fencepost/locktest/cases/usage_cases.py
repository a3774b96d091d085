"""Test cases for the ways in which programs use a lock: names, several locks, threads, forks and reused objects."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from checker.bounds import LATE_S, STUCK_S
from fencepost.locktest.cases import requirements
from fencepost.locktest.cases.baseline_cases import (
    BLOCKER,
    CALL,
    NO_FAULT,
    OWN,
    QUEUE_S,
    USAGE,
    holding,
)
from fencepost.locktest.cases.case_scenario import (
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
from fencepost.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_PAUSE
from workloads import usage_patterns

#: What a lock need not keep without each word in its adapter's `safe_for`.
USAGE_WAIVERS = {
    "nesting": Waiver(OF_CLIENTS, "a nested acquire", "safe_for: [nesting]", ("inner", "second", "again")),
    "threads": Waiver(OF_CLIENTS, "a second thread", "safe_for: [threads]", ("inner", "second", "thread")),
    "fork": Waiver(OF_CLIENTS, "a fork", "safe_for: [fork]", ("inner", "fork"), usual=True),
    "cancellation": Waiver(STUCK.claims, "a cancelled call", "safe_for: [cancellation]", ("first-0",)),
}


def cases(subject: LockUnderTest) -> Iterator[Case]:
    yield from _names(subject)
    yield from _several_locks(subject)
    if subject.adapter.form == "election" and not subject.blocks:
        yield _callback(subject)
    yield from _usage(subject)
    if "reuse" in subject.adapter.usages():
        yield _reuse(subject)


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
    def waiver(promise: str | None) -> Waiver:
        return NO_WAIVER if promise is None or promise in adapter.safe_for else USAGE_WAIVERS[promise]

    adapter = subject.adapter
    lease_s = max(LATE_S, subject.lease_s)
    for usage in usage_patterns.cases(
        adapter.usages(), adapter.safe_for, KEY, round(lease_s * 1000), blocks=subject.blocks
    ):
        script = Script(subject, lease_s)
        for step in usage.steps:
            if not subject.blocks or step.grant not in usage.contended:
                script.add(step)
            elif step.do == "acquire":  # the holder must go on while this call waits
                how = {name: getattr(step, name) for name in ("thread", "child", "instance", "reuse")}
                script.probe(step.grant, step.client, **how)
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
