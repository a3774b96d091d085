"""The client calls to test, such as acquiring a held lock, and the fault-free cases that record their requests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from fencepost.locktest.cases.case_scenario import RIVAL, VICTIM, Case, Script
from fencepost.locktest.lock_under_test import LockUnderTest

NO_FAULT = "no fault"
#: Step ids: the call under test, the victim's earlier grant, and the rival's grant that blocks the call.
CALL, OWN, BLOCKER = "call", "own", "blocker"
#: Long enough for the checker to tell a waiter that missed its wake-up from a slow one.
WAIT_S = 12.0
#: The time that a waiter gets to join the queue.
QUEUE_S = 0.8


@dataclass(frozen=True, slots=True)
class Situation:
    """A state of the lock, and the call that the client under test makes in it.

    `do` is that call, or None if the client only holds the lock. `contended` means that another client holds it.
    """

    name: str
    title: str
    do: str | None
    contended: bool = False
    wait_s: float = 0
    shared: bool = False
    warm: bool = True

    @property
    def grant(self) -> str:
        return CALL if self.do == "acquire" else OWN

    @property
    def blocks(self) -> bool:
        """Whether the call returns only after the other client has released the lock."""
        return self.wait_s == WAIT_S

    def start(self, subject: LockUnderTest, lease_s: float = 0) -> Script:
        """Return a script that sets up this lock state and starts the call under test, without awaiting it."""
        script = Script(subject, lease_s, warm=self.warm)
        if self.contended:
            script.acquire(BLOCKER, RIVAL)
        script.acquire(self.grant, VICTIM, wait_s=self.wait_s, shared=self.shared)
        if self.do == "release":
            script.use(self.do, OWN, id=CALL, retry_s=1)
        elif self.do in ("renew", "lost"):
            script.use(self.do, OWN, id=CALL)
        if self.do is not None:
            script.detach()
        return script

    def finish(self, script: Script) -> None:
        """Add steps that wait for the call to end and release the caller's grant, if it has one."""
        if self.do is not None:
            script.join(CALL)
        if self.do != "release":
            script.release(self.grant)

    def traced(self, subject: LockUnderTest) -> Case:
        script = self.start(subject)
        if self.do is None:
            script.sleep(script.expiry_s)
        elif self.blocks:
            script.sleep(QUEUE_S)
        else:
            script.join(CALL)
        if self.contended:
            script.release(BLOCKER)
        self.finish(script)
        return script.case(self.name, NO_FAULT, self.title, event=NO_FAULT)


ACQUIRE = Situation("acquire", "acquiring a free lock", "acquire")
REFUSED = Situation("refused", "trying a held lock", "acquire", contended=True)
WAIT = Situation("wait", "waiting for the lock", "acquire", contended=True, wait_s=WAIT_S)


def situations_of(subject: LockUnderTest) -> Iterator[Situation]:
    yield ACQUIRE
    yield Situation("release", "releasing", "release")
    yield WAIT
    if not subject.adapter.makes_locks:
        yield REFUSED
        yield Situation("give-up", "giving up a wait", "acquire", contended=True, wait_s=1)
    if subject.kept_alive:
        yield Situation("hold", "holding the lock", None)
    if subject.can("renew"):
        yield Situation("renew", "renewing", "renew")
    if subject.promises.shared:
        yield Situation("acquire-shared", "acquiring a read lock", "acquire", shared=True)
        yield Situation("release-shared", "releasing a read lock", "release", shared=True)
    if subject.thorough:
        yield Situation("first-acquire", "acquiring for the first time", "acquire", warm=False)
        if subject.can("held"):
            yield Situation("held", "asking whether the lock is held", "lost")
