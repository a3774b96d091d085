"""Test cases in which a holder makes a call at the end of its lease, or after it.

A server may end a lock in stages, with timers that outlive the grant they were set for. A call between two stages can
then harm the next holder, at a moment that cannot be seen from outside. So each case has one lock for each of several
moments, from just before the lease's end until after the latest expiry that the lock declares, and they share one wait.

After the late call, two other clients hold that lock in turns, until a timer set by that call would have run out too.
Each turn ends with the other client trying to acquire the lock. A lock that renews itself is late because its holder is
paused, and its renewal is the one that it sends when it resumes. So is a session, whose timeout counts as its lease.
On a semaphore, further clients take the other permits in each turn.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace

from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT, PAUSED
from fencepost.campaigns.locktest.cases.case_scenario import (
    EXPIRY_SLACK_S,
    NO_WAIVER,
    OTHER_KEY,
    RIVAL,
    VICTIM,
    WITNESS,
    Case,
    Script,
)
from fencepost.campaigns.locktest.cases.usage_cases import USAGE_WAIVERS
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_PAUSE
from nemesis.step_signals import HEALED

PREFIX = "at-expiry."
CALLS = {
    "release": "releases its lock",
    "renew": "renews its lock",
    "check": "checks its lock",
    "reacquire": "releases its lock and acquires it again",
    "acquire": "acquires its lock again without a release",
}
#: How long before and after the lease's end the two closest calls are made.
BEFORE_S, AFTER_S = 0.3, 0.1
#: The later moments are this far apart, unless that takes more than GAPS_MAX. A paused holder needs a process each.
GAP_S, GAPS_MAX, PAUSED_GAPS_MAX = 0.5, 10, 3
#: Each permit adds two calls to each turn on each lock. With more, the clients would fall behind the timetable.
PERMITS_MAX = 5
#: The share of its lease for which a client holds the lock before it is challenged.
TURN = 0.6
#: The number in the name of the first lock. The warm-up and the common ending have those below it.
FIRST_KEY = 3


def cases(subject: LockUnderTest) -> Iterator[Case]:
    promises = subject.promises
    # A rival that can only block or campaign would hold up the other locks.
    if subject.blocks or subject.adapter.form == "election" or promises.permits > PERMITS_MAX:
        return
    # A session without a timeout may last as long as its connection, which no pause ends.
    if promises.lease == "renewed" or (promises.lease == "session" and promises.session_timeout_s):
        yield from (_case(subject, call) for call in ("release", "renew", "reacquire"))
    elif promises.lease == "ends":
        needs = {"renew": "renew", "check": "held"}
        yield from (_case(subject, call) for call in CALLS if subject.can(needs.get(call, "acquire")))


def _term_s(subject: LockUnderTest) -> float:
    """Return the seconds for which a grant outlasts its holder's last sign of life, at least."""
    timeout_s = subject.promises.session_timeout_s
    return timeout_s if timeout_s and subject.promises.lease == "session" else subject.lease_s


def moments_s(subject: LockUnderTest) -> list[float]:
    """Return the seconds after a grant at which its holder makes a late call. Each seed shifts the inner ones."""
    lease_s = _term_s(subject)
    first_s = lease_s + AFTER_S
    last_s = subject.expiry_s(lease_s) + EXPIRY_SLACK_S
    gaps = min(math.ceil((last_s - first_s) / GAP_S), PAUSED_GAPS_MAX if subject.kept_alive else GAPS_MAX)
    shift = (subject.base.seed * 0.382 + 0.5) % 1 - 0.5  # the golden section spreads consecutive seeds evenly
    inner = (first_s + (last_s - first_s) * (number + shift) / gaps for number in range(1, gaps))
    return [lease_s - BEFORE_S, first_s, *inner, last_s]


def _case(subject: LockUnderTest, call: str) -> Case:
    script = Script(subject)
    moments = moments_s(subject)[call == "acquire" :]  # within its lease, that would be a nested acquire
    script.acquire_and_release("warm-rival", RIVAL, key=OTHER_KEY)
    script.acquire_and_release("warm-witness", WITNESS, key=OTHER_KEY)
    locks = [_LateLock(script, number, moment_s) for number, moment_s in enumerate(moments, FIRST_KEY)]
    if subject.kept_alive:  # holders that started in turn would fall behind the timetable
        for place in script.in_parallel(len(locks)):
            locks[place].warm_up()
        for place in script.in_parallel(len(locks)):
            locks[place].grant()
    else:
        for lock in locks:
            lock.grant()
    # A client takes its steps in the order of the list, so they have to be added in the order of their times.
    turn_s = TURN * _term_s(subject)
    turns = math.ceil((script.expiry_s + AFTER_S) / turn_s)
    timetable = [(lock.moment_s + turn * turn_s, turn, lock) for lock in locks for turn in range(turns + 1)]
    for _, turn, lock in sorted(timetable, key=lambda entry: entry[:2]):
        if turn == 0:
            lock.call_late(call)
        else:
            lock.challenge(turn, turn_s)
        if turn < turns:
            lock.begin_turn(turn)
    script.last = tuple(signal for lock in locks for signal in lock.last)
    for grant in script.unreleased():
        script.release(grant)
    challenges = {probe: holders for lock in locks for probe, holders in lock.challenges.items()}
    if not subject.kept_alive:
        # A repeat with leases as long as one stall calls for would take minutes.
        script.require(requirements.if_offered(requirements.within_leases(challenges, blocks=False)))
    script.require(requirements.refused(locks[-1].last_challenge, "a client that asked for the held lock"))

    nested = call == "acquire" and "nesting" not in subject.adapter.safe_for
    waiver = USAGE_WAIVERS["nesting"]._replace(after=tuple(lock.again for lock in locks)) if nested else NO_WAIVER
    if subject.kept_alive:  # its turns end before the first renewal, so other cases judge what follows that
        title = f"a holder is paused until about the end of its lease, and then {CALLS[call]}"
        return script.case(PREFIX + call, PAUSED, title, has_timetable=True).safety_only()
    title = f"a holder {CALLS[call]} at about the end of its lease, or later"
    # The traces of late calls have this event, so a bug that they show too keeps its one ID.
    case = script.case(PREFIX + call, NO_FAULT, title, event=NO_FAULT, waiver=waiver, has_timetable=True)
    return replace(case.safety_only(), optional=True) if call == "acquire" else case


class _LateLock:
    """Adds the steps of one lock. Each waits for this lock's previous one, whatever was added in between."""

    def __init__(self, script: Script, number: int, moment_s: float) -> None:
        self._script = script
        self._key = f"k{number}"
        self.moment_s = moment_s
        self._holder = script.spare + number - FIRST_KEY if script.subject.kept_alive else VICTIM
        self._own = f"{self._key}-own"
        self.again = f"{self._key}-again"
        self.last: tuple[str, ...] = ()
        #: The grants that end with the present turn.
        self._grants: list[str] = []
        #: Each acquire that has to be refused, with the acquires whose grants refuse it.
        self.challenges: dict[str, list[str]] = {}

    @property
    def last_challenge(self) -> str:
        return next(reversed(self.challenges))

    def warm_up(self) -> None:
        self._script.acquire_and_release(f"warm-{self._key}", self._holder, key=self._key)

    def grant(self) -> None:
        script = self._script
        script.hold(self._own, self._holder, "the first holder", key=self._key)
        self.last = script.last
        if script.subject.kept_alive:
            script.fault(f"{self._key}-pause", CLIENT_PAUSE, self._holder, for_s=self.moment_s)
            self.last = (f"{self._key}-pause{HEALED}",)

    def call_late(self, call: str) -> None:
        script = self._script
        script.last = self.last
        script.sleep(0 if script.subject.kept_alive else self.moment_s)
        if call in ("release", "reacquire"):
            script.release(self._own)
        if call in ("acquire", "reacquire"):
            script.acquire(self.again, self._holder, key=self._key)
            self._grants.append(self.again)
        if call in ("renew", "check") and not script.subject.kept_alive:
            script.use("lost" if call == "check" else "renew", self._own)

    def begin_turn(self, turn: int) -> None:
        script = self._script
        self._grants.append(grant := f"{self._key}-turn-{turn}")
        script.acquire(grant, _client_of(turn), key=self._key)
        for client in range(WITNESS + 1, script.spare):
            self._grants.append(permit := f"{grant}-permit-{client - WITNESS}")
            script.acquire(permit, client, key=self._key)
        self.last = script.last

    def challenge(self, turn: int, turn_s: float) -> None:
        """Add the steps that end the turn before `turn`."""
        script = self._script
        script.last = self.last
        script.sleep(turn_s)
        script.probe(probe := f"{self._key}-challenge-{turn}", _client_of(turn), key=self._key)
        self.challenges[probe] = self._grants
        for grant in self._grants:
            script.release(grant)
        self._grants = []
        self.last = script.last


def _client_of(turn: int) -> int:
    return (RIVAL, WITNESS)[turn % 2]
