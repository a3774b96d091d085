"""Test cases that combine a call, a fault at one of its requests, what happens meanwhile, and the program's reaction.

Alone, each fault gets the one course of events that is most likely to expose a bug. Other bugs need another:
a token that is drawn too early shows only if a rival has come and gone. The whole product has hundreds of cases, so a
standard test runs a fixed covering set, a thorough one all of them, and each seed but 0 adds another slice.

A late request that sets an expiry does no visible harm while all leases are equal. So each request is also delayed
until the next holder has a longer lease, and a shorter one, if `mixed-leases` shows that each call has its own lease.
"""

from __future__ import annotations

import math
import random
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import Any, NamedTuple

from checker.bounds import LATE_S, STUCK_S
from checker.claims import availability
from checker.claims.catalog import EXCLUSION
from cluster.libraries.runtime.file_operations import STORES
from fencepost.campaigns.locktest.cases import contention_cases, request_cases, requirements
from fencepost.campaigns.locktest.cases.baseline_cases import (
    CALL,
    KILLED,
    NO_FAULT,
    PAUSED,
    QUEUE_S,
    USAGE,
    WAIT,
    Situation,
)
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    KEY,
    OTHER_KEY,
    PAST_LEASE_S,
    RIVAL,
    VICTIM,
    Case,
    Script,
    Waiver,
)
from fencepost.campaigns.locktest.cases.request_cases import FAULT
from fencepost.campaigns.locktest.cases.usage_cases import USAGE_WAIVERS
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import (
    CLIENT_KILL,
    CLIENT_PAUSE,
    DROP_REPLY,
    DROP_REQUEST,
    ERROR_REPLY,
    FAILURES,
    HOLD_REPLY,
    HOLD_REQUEST,
    HOLDS,
)
from nemesis.step_signals import HEALED

#: What happens while the fault lasts, or between a failed call and the program's reaction.
MEANWHILE = {
    "nothing": "",
    "rival-holds": "another client acquires the lock",
    "rival-passes": "another client acquires and releases the lock",
    "rival-returns": "another client acquires the lock a second time",
    "rival-reads": "another client acquires a read lock",
    "reacquires": "the client gives up and acquires again",
    "expiry": "the lease runs out",
    "contention": "several clients contend",
    "same-object": "another thread acquires with the same lock object",
    "new-object": "another thread acquires",
    "deadline": "the caller's wait ends just before it arrives",
    "thread-same-key": "another thread or task asks for the same lock",
    "thread-other-key": "another thread or task asks for another lock, which is held",
    "longer-lease": "another client acquires the lock with a longer lease",
    "shorter-lease": "another client acquires the lock with a shorter lease",
}
LEASES = ("longer-lease", "shorter-lease")
THREADS = ("same-object", "new-object")
#: Here the message is held for a fixed time, because the other call may be queued behind it on one connection.
BETWEEN = ("thread-same-key", "thread-other-key")
DEADLINE = "deadline"
#: The wait that a late message overruns, by how much it does, and how long a reply is held between two threads.
WAIT_S, OVERRUN_S, BETWEEN_S = 2.0, 0.3, 1.0
RETRY, ABANDON = "retry", "abandon"
#: The start of every combined case's name.
PREFIX = "combined"
#: The case that shows whether each acquire has its own lease.
MIXED_LEASES = "mixed-leases"
#: The combinations that each seed adds.
SLICE = 30

_FAULTS = {fault.name: fault for fault in request_cases.FAULTS if fault.row != request_cases.STALLED}
#: The faults that act on the client's process, and their rows if they follow a call rather than a request.
_OF_PROCESS = {"pause": PAUSED, "kill": KILLED}
#: Faults that the covering set need not tell apart, because `request_cases` does.
ALIKE: Mapping[str | None, str] = {ERROR_REPLY: DROP_REQUEST, HOLD_REPLY: "pause"}


class Combination(NamedTuple):
    """One point of the product. `fault` names a `RequestFault`; only one that makes the call fail has a `reaction`."""

    situation: Situation
    request: Request | None
    fault: str | None
    meanwhile: str
    reaction: str | None

    @property
    def name(self) -> str:
        call = self.situation.name + ("" if self.request is None else f"{'-woken' * self.request.woken}-")
        call += "" if self.request is None else self.request.slug
        return ".".join(filter(None, (PREFIX, call, self.fault, self.meanwhile, self.reaction)))


def cases(subject: LockUnderTest, protocol: Mapping[Situation, Sequence[Request]]) -> Iterator[Case]:
    """Yield the combinations that this test runs. `protocol` has the traced requests of each situation."""
    whole = list(space(subject, protocol))
    chosen = whole if subject.thorough else cover(whole)
    if subject.base.seed and not subject.thorough:
        fixed = set(chosen)
        chosen += walk([one for one in whole if one not in fixed], subject.base.seed, SLICE)
    if mixed := tuple(build(subject, one) for one in chosen if one.meanwhile in LEASES):
        yield replace(mixed_leases(subject), then=mixed)
    yield from (build(subject, one) for one in chosen if one.meanwhile not in LEASES)


def space(subject: LockUnderTest, protocol: Mapping[Situation, Sequence[Request]]) -> Iterator[Combination]:
    """Yield every combination that can happen to this lock, and that it promises to survive."""
    waiting = {one.label for one in protocol.get(WAIT, ())}
    for situation, requests in protocol.items():
        faults: list[tuple[Request | None, str | None]] = [(None, name) for name in (None, *_OF_PROCESS)]
        faults += [(one, name) for one in requests for name, fault in _FAULTS.items() if fault.applies(subject, one)]
        for (request, fault), meanwhile in product(faults, MEANWHILE):
            if meanwhile == DEADLINE and (request is None or request.label not in waiting):
                continue  # an acquire that may wait sends other requests
            fails = fault in FAILURES and situation.do is not None
            for reaction in (RETRY, ABANDON) if fails else (None,):
                one = Combination(situation, request, fault, meanwhile, reaction)
                if _possible(subject, one) and (fault or meanwhile != "nothing"):
                    yield one


def _possible(subject: LockUnderTest, one: Combination) -> bool:
    adapter = subject.adapter
    lease = subject.promises.lease
    expires = lease in ("ends", "renewed")
    if one.fault is not None and not _FAULTS[one.fault].frees(subject, one.situation.do):
        return False
    if one.reaction == ABANDON and one.situation.do == "release" and not expires:
        return False  # nothing else would end the grant
    if one.meanwhile == DEADLINE:
        return _can_be_late(subject, one)
    if one.meanwhile in LEASES:
        return one.fault == HOLD_REQUEST and expires and adapter.form != "election" and _shows_lease(subject, one)
    if one.meanwhile in BETWEEN:
        concurrent = "threads" in adapter.safe_for or adapter.asynchronous is not False
        call = one.situation.do in ("acquire", "release") and not one.situation.contended and not one.situation.late
        return one.fault == HOLD_REPLY and call and concurrent and "thread" in adapter.usages() and not subject.blocks
    if subject.blocks and one.meanwhile not in ("nothing", "expiry"):
        return False  # the others' acquires would block
    delayed = one.situation.do if one.fault == HOLD_REQUEST else None
    if one.meanwhile == "reacquires":  # only a release that times out can harm a later grant of its own client
        return subject.networked and delayed == "release" and not one.situation.late
    if one.meanwhile == "rival-returns":  # the path then names a new file, while the client has the old one open
        return not subject.networked and delayed == "acquire" and not one.situation.contended
    if one.meanwhile in THREADS:
        usage = "reuse" if one.meanwhile == "same-object" else "thread"
        return "threads" in adapter.safe_for and usage in adapter.usages() and one.fault not in _OF_PROCESS
    possible = {"expiry": expires, "rival-reads": subject.promises.shared, "contention": adapter.form != "election"}
    return possible.get(one.meanwhile, True)


def _shows_lease(subject: LockUnderTest, one: Combination) -> bool:
    """Return whether a change to the next holder's lease would show. A renewal or a waiter hides a longer one."""
    if one.situation.late or (subject.blocks and one.situation.do == "acquire" and not one.situation.blocks):
        return False
    if one.request is not None and one.request.file_call not in (None, "utime", *STORES):
        return False
    fixed = subject.promises.lease == "ends" and subject.promises.permits == 1
    return one.meanwhile == "longer-lease" or (fixed and not one.situation.blocks)


def _can_be_late(subject: LockUnderTest, one: Combination) -> bool:
    """Return whether the combination delays a message by which an acquire with a limit could get the lock."""
    situation = one.situation
    request = one.request
    if request is None or subject.adapter.makes_locks or subject.adapter.form == "election":
        return False
    if situation.blocks:
        return one.fault in HOLDS and (request.woken or (request.answered_late and one.fault == HOLD_REPLY))
    return one.fault in HOLDS and situation.do == "acquire" and not situation.contended


def _features(one: Combination) -> Iterator[Hashable]:
    """Yield what the covering set must contain at least once, of the things that this combination has."""
    situation = one.situation
    meanwhile = one.meanwhile
    if meanwhile in (DEADLINE, *BETWEEN):  # which request comes late decides what is left behind
        if not situation.before and not situation.shared and situation.warm:
            yield situation, one.request, one.fault, meanwhile
        return
    if meanwhile in LEASES and one.request is not None:
        request = one.request.label if situation.contended else one.request.name  # a contender's requests repeat
        yield situation.do, situation.contended, situation.blocks, situation.shared, request, meanwhile
        return
    refused = situation.contended and not situation.blocks  # such a call sends what a waiter sends
    if meanwhile != "nothing" and not refused and (one.fault is not None or meanwhile in THREADS):
        yield ALIKE.get(one.fault, one.fault), meanwhile
        yield situation.do, situation.late, situation.blocks, situation.shared, meanwhile
    # A race is between two particular requests, so each of them has to be overtaken.
    passes = meanwhile in ("rival-passes", "rival-returns", "rival-reads", "reacquires")
    if one.fault == HOLD_REQUEST and passes and not situation.contended and not situation.late:
        yield situation, one.request, meanwhile
    # `request_cases` retries releases and abandons all other calls, and leaves out the calls on an expired grant.
    other = one.reaction == (ABANDON if situation.do == "release" else RETRY)
    if other and one.fault in (DROP_REQUEST, DROP_REPLY) and not situation.late and not situation.blocks:
        if meanwhile == "nothing":
            yield situation.do, situation.contended, one.fault, one.reaction
        elif meanwhile == "rival-holds":
            yield situation.do, one.reaction, meanwhile
    if situation.late and one.fault in (DROP_REQUEST, ERROR_REPLY) and (meanwhile, one.reaction) == ("nothing", RETRY):
        yield situation, one.request, one.fault
    if one.fault is None and meanwhile in THREADS and situation.do in ("release", "renew") and situation.late:
        yield situation, meanwhile


def cover(whole: Sequence[Combination]) -> list[Combination]:
    """Return few combinations that together have every feature. The choice is greedy, and depends only on `whole`."""
    missing = {one: features for one in whole if (features := set(_features(one)))}
    chosen = []
    while missing:
        chosen.append(best := max(missing, key=lambda one: len(missing[one])))
        covered = missing[best]
        missing = {one: left for one, features in missing.items() if (left := features - covered)}
    return chosen


def walk(whole: Sequence[Combination], seed: int, count: int) -> list[Combination]:
    """Return `count` combinations, such that consecutive seeds go through all of them before any is repeated."""
    mixed = random.Random(0).sample(whole, len(whole))
    return [mixed[(seed * count + place) % len(mixed)] for place in range(min(count, len(mixed)))]


def build(subject: LockUnderTest, one: Combination) -> Case:
    situation = one.situation
    request = one.request
    fault = None if one.fault is None else _FAULTS[one.fault]
    threads = one.meanwhile in THREADS
    scripts = {DEADLINE: _past_deadline, **dict.fromkeys(BETWEEN, _between), **dict.fromkeys(LEASES, _other_lease)}
    script = scripts.get(one.meanwhile, _script)(subject, one)

    row = USAGE if threads else NO_FAULT
    parts = []
    if fault is not None:
        row = fault.row if request else _OF_PROCESS[fault.name]
        parts.append(fault.title.format(request.name) if request else fault.title.removesuffix(" after {}"))
    meanwhile = MEANWHILE[one.meanwhile]
    if threads or (one.meanwhile.startswith("rival") and subject.promises.lease != "ends"):  # it may well be refused
        meanwhile = meanwhile.replace("acquires and releases", "acquires").replace("acquires", "tries to acquire")
    parts += filter(None, [meanwhile])
    parts += {RETRY: ["the call is retried"], ABANDON: ["the call is not retried"], None: []}[one.reaction]
    suspect = request_cases.suspect(situation, request, fault) if request and fault else None
    title = f"{situation.title}: {', '.join(parts)}"
    event = None if fault else "threads" if threads else row
    if one.meanwhile == contention_cases.CONTENTION:
        row = row if fault else one.meanwhile
        event = one.meanwhile
    on_file = request is not None and request.file_call is not None
    return script.case(
        one.name,
        row,
        title,
        request=suspect,
        event=event,
        waiver=fault.waiver(subject, situation.do) if fault and on_file else _waiver(subject, one),
        optional=one.meanwhile == "reacquires",
    )


def _script(subject: LockUnderTest, one: Combination) -> Script:
    situation = one.situation
    threads = one.meanwhile in THREADS
    thread = {"thread": 1, "reuse": one.meanwhile == "same-object"} if threads else {}
    # An expired grant has a successor before its holder's call.
    script = situation.start(subject, retries=False, successor=thread)
    ends = () if situation.do is None or situation.blocks else (CALL,)
    lasting = _disturb(script, one)
    script.join(*(() if lasting else ends))
    if not (threads and situation.late):
        _meanwhile(script, one.meanwhile, thread)
    script.heal(*lasting)
    script.join(*ends)
    if one.fault != "kill":
        _react(script, one)
    if situation.blocks:
        script.sleep(QUEUE_S)
    return script


def _long_s(subject: LockUnderTest) -> int:
    """Return a lease that outlasts the usual one for so long that the checker can tell them apart."""
    return math.ceil(subject.expiry_s(subject.lease_s) + STUCK_S)


def _outlast(script: Script) -> None:
    """Make the ending wait until the usual lease is over. It does so by itself if leases are renewed."""
    script.sleep(0 if script.subject.kept_alive else script.subject.expiry_s(script.subject.lease_s) + PAST_LEASE_S)
    script.refill()


def mixed_leases(subject: LockUnderTest) -> Case:
    """Return the control of `_other_lease`. A lock may have one lease per client or key, which is a known limit."""
    script = Script(subject)
    script.acquire_and_release("earlier", RIVAL)  # a client may keep the lock object of its first acquire
    script.take_over(lease_s=2 * _long_s(subject))
    _outlast(script)
    waiver = Waiver(frozenset(EXCLUSION), "a longer lease for one acquire", after=("takeover",), usual=True)
    title = "one client asks for a longer lease than the others"
    case = script.case(MIXED_LEASES, NO_FAULT, title, waiver=waiver, optional=True)
    return case.without(set(case.scenario.checks) - {availability.CLAIM, *EXCLUSION})


def _other_lease(subject: LockUnderTest, one: Combination) -> Script:
    """Return a script in which a late request meets a lease that it must neither cut short nor stretch."""
    situation = one.situation
    longer = one.meanwhile == "longer-lease"
    script = situation.start(subject, 0 if longer else _long_s(subject), retries=False)
    _disturb(script, one)
    script.release_all(script.unreleased(RIVAL))
    # The first renewal, often after a third of the lease, would repair the damage.
    script.take_over("rival", lease_s=2 * _long_s(subject) if longer else subject.lease_s)
    script.heal(FAULT)
    script.join(*(() if situation.do is None or situation.blocks else (CALL,)))
    if not longer:
        script.release_all(script.unreleased(VICTIM))
        script.fault("kill", CLIENT_KILL, RIVAL, for_s=0.5)
    _outlast(script)
    return script


def _hold(script: Script, seconds: float) -> None:
    """Make the latest fault hold its message for a fixed time."""
    script.faults[-1] = replace(script.faults[-1], for_ns=round(seconds * 1e9))
    script.timeout_s += seconds


def _past_deadline(subject: LockUnderTest, one: Combination) -> Script:
    """Return a script in which the lock is granted just after the caller's wait has ended.

    The call may return the lock or give it up, but it must not leave it behind. A grant that is left has to outlast the
    delay, which only a held reply uses up. Some locks have one number for their wait and their lease.
    """
    lease_s = request_cases.ORPHAN_LEASE_S + WAIT_S * (one.fault == HOLD_REPLY)
    wait_s = WAIT_S if one.fault == HOLD_REPLY or one.situation.blocks else lease_s
    script = one.situation.start(subject, lease_s, wait_s=wait_s)
    _disturb(script, one)
    _hold(script, wait_s + OVERRUN_S - QUEUE_S * one.situation.blocks)
    script.join(FAULT + HEALED, CALL)
    script.release_all(script.unreleased())
    script.acquire_and_release("rival", RIVAL, wait_s=lease_s, retry_s=STUCK_S)
    return script


def _between(subject: LockUnderTest, one: Combination) -> Script:
    """Return a script in which another thread of the client makes a call while the first one's reply is under way."""
    script = one.situation.start(subject, LATE_S)
    same = one.meanwhile == "thread-same-key"
    _disturb(script, one)
    _hold(script, BETWEEN_S)
    if not same:
        script.hold("other", RIVAL, "the holder of the other lock", key=OTHER_KEY)
    reuse = same and "threads" in subject.adapter.safe_for and "reuse" in subject.adapter.usages()
    script.acquire("thread", VICTIM, key=KEY if same else OTHER_KEY, thread=1, reuse=reuse)
    script.require(requirements.overlapped([(CALL, "thread")]))
    script.join(FAULT + HEALED, CALL)
    return script


def _waiver(subject: LockUnderTest, one: Combination) -> Waiver:
    """Return the waiver for threads that the adapter does not declare. Tasks that use different locks need none."""
    tasks = subject.adapter.asynchronous and one.meanwhile == "thread-other-key"
    return USAGE_WAIVERS["threads"].unless(
        one.meanwhile not in BETWEEN or tasks or "threads" in subject.adapter.safe_for
    )


def _disturb(script: Script, one: Combination) -> tuple[str, ...]:
    """Add the fault, and return the ids of the faults that last until they are healed."""
    if one.fault is not None and one.request is not None:
        request_cases.intercept(script, one.situation, one.request, _FAULTS[one.fault])
    elif one.situation.blocks:
        script.sleep(QUEUE_S)
    elif one.situation.do is not None:
        script.join(CALL)
    if one.fault not in _OF_PROCESS:
        return () if one.fault is None or one.fault in FAILURES else (FAULT,)
    killed = one.fault == "kill"
    script.fault("process", CLIENT_KILL if killed else CLIENT_PAUSE, for_s=0.5 * killed)
    if one.request is not None:
        script.heal(FAULT)
    return () if killed else ("process",)


def _meanwhile(script: Script, what: str, thread: Mapping[str, Any]) -> None:
    if what == "expiry":
        script.sleep(script.expiry_s + QUEUE_S)
        script.acquire_and_release("meanwhile", RIVAL, key=OTHER_KEY)  # a fault can end only at a step
        script.holder = None
    elif what == "reacquires":
        _reacquire(script)
    elif what != "nothing":
        script.release_all(script.unreleased(RIVAL))
    if what == "contention":
        contention_cases.take_turns(script, contention_cases.others(script), turns=3)
    elif what in THREADS:
        script.acquire("thread", VICTIM, retry_s=script.expiry_s + EXPIRY_SLACK_S, **thread)
    elif what.startswith("rival"):
        script.take_over("rival", shared=what == "rival-reads")
        if what in ("rival-passes", "rival-returns"):
            script.release("rival")
        if what == "rival-returns":
            script.take_over("returned")


def _reacquire(script: Script) -> None:
    """Add steps in which the client acquires again after its delayed release has timed out, if it ever does."""
    _hold(script, request_cases.TIMEOUT_S + script.lease_s + EXPIRY_SLACK_S)
    script.join(CALL)
    script.acquire("reacquired", VICTIM, retry_s=script.expiry_s + EXPIRY_SLACK_S)
    script.require(requirements.granted_in_fault("reacquired", "the tested client"))
    script.holder = "reacquired"
    script.refill()


def _react(script: Script, one: Combination) -> None:
    """Add what the program does once its call has ended."""
    situation = one.situation
    subject = script.subject
    grant = situation.grant
    if one.reaction == RETRY and situation.do == "acquire":
        if situation.blocks:
            script.release_all([other for other in script.unreleased() if other != CALL])
        script.release(CALL)  # the library may have retried by itself
        free = len(script.unreleased()) == 0
        grant = "again"
        reuse = "reuse" in subject.adapter.usages()
        script.acquire(grant, VICTIM, retry_s=free * (script.expiry_s + STUCK_S), shared=situation.shared, reuse=reuse)
    elif one.reaction == RETRY and situation.do is not None:
        script.use(situation.do, grant, id="again", retry_s=1)
    if situation.do != "release" and not situation.blocks:
        script.question(grant)
        if len(script.unreleased()) > 1:  # the other client has to keep the lock
            script.release(grant)
