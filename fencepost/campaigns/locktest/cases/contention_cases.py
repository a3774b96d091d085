"""Test cases in which several clients or threads compete, in an order that the case does not fix.

They find the races that no delayed request shows: in file locks, in clients that bypass the proxy, and in requests that
a trace cannot predict.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from typing import Any

from checker.bounds import LATE_S
from checker.claims import acquire_timeouts
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, OWN, QUEUE_S, WAIT_S
from fencepost.campaigns.locktest.cases.case_scenario import EXPIRY_SLACK_S, KEY, RIVAL, VICTIM, WITNESS, Case, Script
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.faults.clients import client_name
from nemesis.kinds import CLIENT_KILL

CONTENTION = "contention"
#: Long enough that no grant expires while the others answer, even on a busy machine.
LEASE_S = 9.0
HOLD_S = 0.02
#: Long enough for a second winner to enter while the first is still inside.
BLOCKING_HOLD_S = 0.15
#: How often the clients ask at the same moment. A race that one round in six hits is missed once in 1,400 tests.
ROUNDS, CONTENDERS = 40, 6
#: Rounds take far longer with slowed files, with acquires that block, or with candidates.
SLOW_ROUNDS, ELECTION_ROUNDS = 8, 4
#: Each session lock may take a connection of its holder's pool, which may have only 4. So two clients hold these.
SESSION_KEYS = 6
#: The contenders' delays before each change to a file, round by round. A stale check does harm if its client acts after
#: the winner, and which speeds bring that about depends on the number of changes that the lock makes.
FILE_DELAYS_MS = ((20, 20, 20), (20, 34, 80), (0, 30, 50), (20, 26, 46))
#: On a slow network, contenders that start together all send their first request before any sends its second.
#: Candidates only poll at about the same time, so their round trips must fill a good part of the interval.
LATENCY_MS, ELECTION_LATENCY_MS = 20, 120
#: Common connection pools keep 4, 5 or 10 connections, and lend at most 15.
THREADS_HOLDING, THREADS_WAITING = 12, 16
#: Four clients with this many turns miss a call that hangs once in 300 times in 1 of 50 runs.
MANY_TURNS = 300
#: How long after the start of a wait the lock is released, round by round: from the same moment to a few round trips.
RELEASE_DELAYS_MS = (0, 1, 2, 3, 5, 8, 13, 21) * 3


def cases(subject: LockUnderTest) -> Iterator[Case]:
    if subject.adapter.form == "election":
        yield _candidates(subject)
        return
    yield _queue(subject)
    yield _free(subject)
    if subject.promises.permits == 1 and acquire_timeouts.CLAIM not in subject.adapter.unpromised:
        yield _wake_ups(subject)
    if subject.promises.lease != "never":
        yield _expired(subject)
    if "threads" in subject.adapter.safe_for and "thread" in subject.adapter.usages():
        yield from _threads(subject)


def others(script: Script) -> tuple[int, ...]:
    """Return three clients other than the fault's target."""
    return RIVAL, WITNESS, script.spare


def _contenders(script: Script) -> tuple[int, ...]:
    return RIVAL, WITNESS, *range(script.spare, script.spare + CONTENDERS - 2)


def _rounds(subject: LockUnderTest) -> int:
    """Return the number of rounds. The other permits of a semaphore with a fixed lease would not last for many."""
    return SLOW_ROUNDS if subject.blocks or subject.promises.permits > 1 else ROUNDS


def take_turns(script: Script, clients: Sequence[int], turns: int, wait_s: float = 0) -> list[str]:
    """Add steps in which each client acquires and releases at its own pace, and return their ids."""
    ids = [f"turns-{client}" for client in clients]
    for place in script.in_parallel(len(clients)):
        shared = script.subject.promises.shared and place % 2 == 1
        script.take_turns(ids[place], clients[place], turns, HOLD_S, wait_s=wait_s, shared=shared)
    return ids


def connect(script: Script, clients: Sequence[int]) -> None:
    """Add a first call for each client, because the time that it takes to connect would keep the clients apart."""
    for place in script.in_parallel(len(clients)):
        script.acquire_and_release(f"warm-{place}", clients[place], key=f"k{place + 3}")


def _round(script: Script, number: int, clients: Sequence[int], key: str = KEY) -> list[str]:
    """Add steps in which the clients ask at the same moment. The winner holds until all have their answer.

    If acquires can only block, each client releases shortly after its own grant.
    """
    subject = script.subject
    script.latency_ms = subject.networked * (ELECTION_LATENCY_MS if subject.adapter.form == "election" else LATENCY_MS)
    slow = not subject.networked and "slow_files" in subject.adapter.usages() and number < SLOW_ROUNDS
    clients = clients[: len(FILE_DELAYS_MS[0])] if slow else clients
    grants = [f"round-{number}-{client}" for client in clients]
    for place in script.in_parallel(len(clients)):
        delay_ms = FILE_DELAYS_MS[number % len(FILE_DELAYS_MS)][place] if slow else 0
        shared = subject.promises.shared and (number + place) % 3 == 0
        options: dict[str, Any] = {"key": key, "shared": shared, "slow_files_ms": delay_ms}
        if subject.blocks:
            script.take_turns(grants[place], clients[place], 1, BLOCKING_HOLD_S, **options)
        else:
            script.acquire(grants[place], clients[place], **options)
    script.release_all([] if subject.blocks else grants)
    return grants


def _free(subject: LockUnderTest) -> Case:
    script = Script(subject, LEASE_S)
    clients = VICTIM, *_contenders(script)[:-1]
    connect(script, clients)
    steps = [grant for number in range(_rounds(subject)) for grant in _round(script, number, clients)]
    steps += take_turns(script, clients[:3], turns=10)
    script.require(requirements.contended(steps))
    return script.case("contend-free", CONTENTION, "several clients try a free lock at once", event=CONTENTION)


def many_calls(subject: LockUnderTest) -> Case:
    """Return the case that confirms a rare hang. The case that it happened to hit has too few calls for that."""
    script = Script(subject, LEASE_S)
    clients = VICTIM, *others(script)
    for place in script.in_parallel(len(clients)):
        script.take_turns(f"turns-{place}", clients[place], MANY_TURNS, 0, key=f"k{place + 3}")
    title = "several clients acquire and release locks of their own, many times"
    return script.case("many-calls.alone", NO_FAULT, title, alone=True)


def _queue(subject: LockUnderTest) -> Case:
    script = Script(subject, LEASE_S)
    steps = take_turns(script, (VICTIM, *others(script)), turns=4, wait_s=WAIT_S)
    script.require(requirements.contended(steps))
    return script.case("contend-waiting", CONTENTION, "several clients wait for the lock in turn", event=CONTENTION)


def _wake_ups(subject: LockUnderTest) -> Case:
    """Return a case in which a release may fall between a waiter's refusal and its sleep, and fail to wake it.

    Each lock has only one waiter, because in a queue the next release would wake it after all.
    """
    script = Script(subject, LEASE_S)
    clients = VICTIM, *_contenders(script)[:-1]
    connect(script, clients)
    races = []
    for pair in script.in_parallel(len(clients) // 2):
        key = f"k{pair + 3}"
        for number, delay_ms in enumerate(RELEASE_DELAYS_MS):
            holder, waiter = f"holder-{pair}-{number}", f"waiter-{pair}-{number}"
            script.acquire(holder, clients[2 * pair], key=key, retry_s=1)
            script.acquire(waiter, clients[2 * pair + 1], key=key, wait_s=LATE_S)
            script.detach()
            script.sleep(delay_ms / 1000)
            script.release(holder)
            script.join(waiter)
            script.release(waiter)
            races.append((waiter, f"release-{holder}"))
    script.require(requirements.overlapped(races))
    title = "the lock is released just as a client begins to wait"
    return script.case("contend-release", CONTENTION, title, event=CONTENTION)


def _expired(subject: LockUnderTest) -> Case:
    script = Script(subject)
    clients = _contenders(script)
    connect(script, clients)
    rounds = SESSION_KEYS if subject.promises.lease == "session" else _rounds(subject)
    # One lock for each round, so that they all expire together. Only the first has its other permits taken.
    keys = [KEY, *(f"k{number}" for number in range(2, 1 + rounds) if subject.promises.permits == 1)]
    holders = (VICTIM, max(clients) + 1) if subject.promises.lease == "session" and keys[1:] else (VICTIM,)
    for key, holder in zip(keys, itertools.cycle(holders)):
        script.acquire(f"left-{key}", holder, key=key)
        script.abandon(f"left-{key}")
    script.fault("kill", CLIENT_KILL, tuple(map(client_name, holders)), for_s=0.5)
    script.await_expiry()
    script.refill()
    steps = [grant for number, key in enumerate(keys) for grant in _round(script, number, clients, key)]
    script.require(requirements.granted(f"left-{KEY}", "the first holder"), requirements.contended(steps))
    title = "several clients try a lock whose holder was killed, all at once"
    return script.case("contend-expired", CONTENTION, title, event=CONTENTION)


def _candidates(subject: LockUnderTest) -> Case:
    """Return a case in which candidates start together, round after round. A leader without `resign` just stops."""
    script = Script(subject)
    clients = (*others(script), script.spare + 1)
    steps = []
    for number in range(ELECTION_ROUNDS):
        if number and "resign" in subject.adapter.can:  # the last leader left no lease behind
            script.acquire(f"leader-{number}", VICTIM, retry_s=script.expiry_s)
            script.fault(f"kill-{number}", CLIENT_KILL, for_s=0.5)
        steps += _round(script, number, clients)
    script.require(requirements.contended(steps))
    title = "several candidates start at once, for a free and for an expired lease"
    return script.case("contend-election", CONTENTION, title, event=CONTENTION)


def _threads(subject: LockUnderTest) -> Iterator[Case]:
    """Yield cases with more threads than a connection pool keeps, and more than it lends."""
    script = Script(subject, LEASE_S)
    grants = [f"thread-{number}" for number in range(1, THREADS_HOLDING + 1)]
    for number, grant in enumerate(grants, 1):
        script.acquire(grant, VICTIM, key=f"k{number}", thread=number)
    script.require(requirements.granted(grants[-1], "the last thread"))
    title = f"{THREADS_HOLDING} threads of one client each hold another lock"
    yield script.case("threads-holding", CONTENTION, title, event="threads")

    script = Script(subject, LEASE_S)
    script.acquire(OWN, VICTIM)
    steps = [f"thread-{number}" for number in range(1, THREADS_WAITING + 1)]
    for number in script.in_parallel(1 + THREADS_WAITING):
        if number:
            script.take_turns(steps[number - 1], VICTIM, 1, HOLD_S, wait_s=WAIT_S + EXPIRY_SLACK_S, thread=number)
        else:
            script.sleep(QUEUE_S)
            script.release(OWN)
    script.require(requirements.contended(steps))
    title = f"{THREADS_WAITING} threads wait for a lock that another thread of their client holds"
    yield script.case("threads-waiting", CONTENTION, title, event="threads")
