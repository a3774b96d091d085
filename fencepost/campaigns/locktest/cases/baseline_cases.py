"""The client calls to test, such as acquiring a held lock, and the fault-free cases that record their requests."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.case_scenario import EXPIRY_SLACK_S, RIVAL, VICTIM, Case, Script
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from nemesis.kinds import CLIENT_KILL, CLIENT_PAUSE
from nemesis.step_signals import HEALED

NO_FAULT, KILLED, PAUSED = "no fault", "client killed", "client paused"
USAGE = "usage patterns"
SEQUENCES = "action sequences"
#: In a cause, this precedes the call of a request that no trace has shown.
RARE = "a rare path of "
#: Step ids: the call under test, the victim's earlier grant, and the rival's grant that blocks the call.
CALL, OWN, BLOCKER = "call", "own", "blocker"
#: Long enough for the checker to tell a waiter that missed its wake-up from a slow one.
WAIT_S = 12.0
#: The time that a waiter gets to join the queue.
QUEUE_S = 0.8
#: Just past common hidden timeouts: 10 s, and in a thorough test 60 s and 300 s.
LONG_S, THOROUGH_LONG_S = 11, (65, 310)


@dataclass(frozen=True, slots=True)
class Situation:
    """A state of the lock, and the call that the client under test makes in it.

    `do` is that call, or None if the client only holds the lock. `contended` means that another client holds it.
    `before` is how an earlier grant ended: "released" or "expired". `late` means that the caller's own grant has
    expired, and that the lock has a new holder.
    """

    name: str
    title: str
    do: str | None
    contended: bool = False
    wait_s: float = 0
    shared: bool = False
    warm: bool = True
    before: str | None = None
    late: bool = False

    @property
    def grant(self) -> str:
        return CALL if self.do == "acquire" else OWN

    @property
    def blocks(self) -> bool:
        """Whether the call returns only after the other client has released the lock."""
        return self.wait_s == WAIT_S

    def start(
        self,
        subject: LockUnderTest,
        lease_s: float = 0,
        *,
        retries: bool = True,
        wait_s: float = 0,
        successor: Mapping[str, Any] | None = None,
    ) -> Script:
        """Return a script that sets up this lock state and starts the call under test, without awaiting it.

        `retries` is whether a release that raises is made again. `successor` has the usage options of another thread,
        if that is to hold the lock during a late call. `wait_s` replaces the acquire's own limit.
        """
        script = Script(subject, lease_s, warm=self.warm)
        script.situation = self.name
        if self.before or self.contended:
            script.hold(BLOCKER, RIVAL, "the first holder")
        if self.before == "released":
            script.release(BLOCKER)
        elif self.before == "expired":  # a reentrant lock would let a surviving holder in again
            script.fault("dead", CLIENT_KILL, RIVAL, for_s=0.5)
            script.await_expiry()
            script.join("dead" + HEALED)
            script.refill()
        script.acquire(self.grant, VICTIM, wait_s=wait_s or self.wait_s, shared=self.shared)
        if self.do != "acquire":
            script.require(requirements.granted(OWN, "the tested client"))
        if self.late:
            _lose(script, successor)
        if self.do not in (None, "acquire"):
            script.use(self.do, OWN, id=CALL, retry_s=retries and self.do == "release")
        if self.do is not None:
            script.detach()
        return script

    def traced(self, subject: LockUnderTest) -> Case:
        script = self.start(subject)
        if self.do is None:
            script.sleep(max(0, script.expiry_s - script.lease_s))  # the ending holds for one more lease
        elif self.blocks:
            script.sleep(QUEUE_S)
            script.release(BLOCKER)
            script.require(requirements.blocked(CALL, "the waiter"))
        elif self.contended:
            script.require(requirements.refused(CALL, "the tested client"))
        elif self.do == "acquire":
            script.require(requirements.granted(CALL, "the tested client"))
        if self.do is not None:
            script.join(CALL)
        if not self.late:
            script.holder = BLOCKER if self.contended and not self.blocks else self.grant
        row = NO_FAULT if not script.faults else PAUSED if self.late else KILLED
        return script.case(self.name, row, self.title, event=NO_FAULT if row == NO_FAULT else None)


def holding(subject: LockUnderTest, lease_s: float = 0) -> Script:
    """Return a script in which the client under test has acquired the lock."""
    script = Script(subject, lease_s)
    script.hold(OWN, VICTIM, "the tested client")
    return script


def held_by_rival(subject: LockUnderTest, lease_s: float = 0) -> Script:
    script = Script(subject, lease_s)
    script.hold(BLOCKER, RIVAL, "the first holder")
    return script


def _lose(script: Script, successor: Mapping[str, Any] | None) -> None:
    """Add steps in which the tested client's grant expires, and another client or thread acquires the lock."""
    paused = script.subject.kept_alive
    if paused:
        script.fault("asleep", CLIENT_PAUSE)
    script.take_over()
    script.require(requirements.granted("takeover", "the competing client"))
    if paused:
        script.heal("asleep")
        script.sleep(QUEUE_S)  # time for the library to notice its loss
    if successor:
        script.release("takeover")
        script.acquire("thread", VICTIM, retry_s=EXPIRY_SLACK_S, **successor)
        script.holder = "thread"


ACQUIRE = Situation("acquire", "acquiring a free lock", "acquire")
REFUSED = Situation("refused", "trying a held lock", "acquire", contended=True)
WAIT = Situation("wait", "waiting for the lock", "acquire", contended=True, wait_s=WAIT_S)


def situations_of(subject: LockUnderTest) -> Iterator[Situation]:
    yield ACQUIRE
    yield Situation("release", "releasing", "release")
    yield WAIT
    if not subject.blocks:
        yield REFUSED
        yield Situation("give-up", "giving up a wait", "acquire", contended=True, wait_s=1)
    if subject.kept_alive:
        yield Situation("hold", "holding the lock", None)
    if subject.can("renew"):
        yield Situation("renew", "renewing", "renew")
    lease = subject.promises.lease
    election = subject.adapter.form == "election"
    if not election:  # a candidate's requests depend on how long it has watched the lease
        yield Situation("acquire-released", "acquiring a released lock", "acquire", before="released")
    if lease in ("ends", "renewed") and not election:
        yield Situation("acquire-expired", "acquiring an expired lock", "acquire", before="expired")
        yield Situation("late-release", "releasing an expired lock", "release", late=True)
        if subject.can("renew"):
            yield Situation("late-renew", "renewing an expired lock", "renew", late=True)
        if subject.promises.shared:
            yield Situation("late-release-shared", "releasing an expired read lock", "release", shared=True, late=True)
    if subject.promises.shared:
        yield Situation("acquire-shared", "acquiring a read lock", "acquire", shared=True)
        yield Situation("release-shared", "releasing a read lock", "release", shared=True)
    if subject.thorough:
        yield Situation("first-acquire", "acquiring for the first time", "acquire", warm=False)
        if subject.can("held"):
            yield Situation("held", "asking whether the lock is held", "lost")
