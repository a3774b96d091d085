"""Test cases in which leases end or are renewed, for one holder or for several."""

from __future__ import annotations

import math
from collections.abc import Iterator

from checker.bounds import LATE_S, STUCK_S
from fencepost.campaigns.locktest.cases import contention_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import (
    KILLED,
    NO_FAULT,
    OWN,
    THOROUGH_LONG_S,
    holding,
)
from fencepost.campaigns.locktest.cases.case_scenario import (
    KEY,
    RIVAL,
    VICTIM,
    WITNESS,
    Case,
    Script,
)
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_KILL
from nemesis.step_signals import HEALED

#: Records that several holders share are often given a lifetime of one to three leases.
BUSY_LEASES = 4
#: A lock may stay taken for `STUCK_S` after its lease, so only one of this length shows an error of one half.
LONG_LEASE_S = 2 * STUCK_S


def cases(subject: LockUnderTest) -> Iterator[Case]:
    yield from _leases(subject)
    yield from _long_leases(subject)
    yield from _sharing(subject)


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
    shortest_s = subject.promises.min_lease_s or 0
    # The first two lose the most if a lock rounds them down, or to the nearest second.
    leases_s = {
        "fractional-lease": max(int(subject.lease_s), math.ceil(shortest_s + 0.05)) - 0.05,
        "rounded-lease": max(int(subject.lease_s), math.ceil(shortest_s + 0.55), 2) - 0.55,
        "subsecond-lease": 0.5,
    }
    for name, lease_s in leases_s.items():
        if lease_s < shortest_s:
            continue
        script = Script(subject, lease_s)
        contention_cases.connect(script, [RIVAL])
        key = KEY if subject.promises.permits > 1 else "k4"  # the ending's lease differs, and a key may have only one
        script.acquire(OWN, VICTIM, lease_s=lease_s, key=key)
        script.question(OWN)
        script.acquire_and_release("waiter", RIVAL, wait_s=script.lease_s + LATE_S, lease_s=lease_s, key=key)
        script.probe("witness", WITNESS, lease_s=lease_s, key=key)  # if the waiter slept, was there a lock to take?
        # A release would exempt a waiter that slept until then. Without one, the process may refuse to acquire again.
        script.fault("kill", CLIENT_KILL, for_s=0.5)
        script.join("kill" + HEALED)
        script.require(requirements.granted(OWN, "the first holder"), requirements.granted("waiter", "the waiter"))
        script.require(requirements.waited_through_fraction("waiter", OWN))
        yield script.case(
            name, NO_FAULT, f"a lease of {lease_s:g} s expires while another client waits", event="fraction"
        )


def _long_leases(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases that measure a lease's length. The delays of a busy machine would blur the end of a short one."""
    if subject.promises.lease != "ends" or subject.lease_s >= LONG_LEASE_S:
        return
    script = holding(subject, LONG_LEASE_S)
    script.take_over()
    script.give_back(OWN)
    yield script.case("long-lease", NO_FAULT, f"a lease of {script.lease_s:g} s runs out")
    if subject.can("renew"):
        script = holding(subject, LONG_LEASE_S)
        script.sleep(script.lease_s / 3)
        script.use("renew", OWN, id="renewal")
        script.require(requirements.succeeded("renewal", "the renewal"))
        script.refill()
        script.take_over()
        script.give_back(OWN)
        title = f"a lease of {script.lease_s:g} s is renewed, and runs out"
        yield script.case("long-renewal", NO_FAULT, title)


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
    script = Script(subject)
    shared = subject.promises.shared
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
