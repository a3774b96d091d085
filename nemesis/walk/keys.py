"""The keys of one move: which are held and which are free, and the calls that ask a node about them.

This only chooses questions. The checker judges their answers, from the history alone.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable

from checker.bounds import ISOLATED_NS, REFUSALS_MIN
from checker.claims.waits import has_worked
from checker.error_reasons import HELD
from checker.history import Event
from checker.operations import LOST
from checker.promises import Promises
from nemesis.walk.contradictions import Contradictions
from nemesis.walk.injections import now_s
from nemesis.walk.load import Calls

#: The first and the longest pause before a call is repeated. A dead node fails calls as fast as they come.
RETRY_S, RETRY_S_MAX = 0.15, 1.0


async def until_true(attempt: Callable[..., Awaitable[object]], *arguments: object) -> None:
    """Repeat a call until it has worked, since the first after a restart meets a closed connection.

    The caller limits the time.
    """
    pause_s = RETRY_S
    while not await attempt(*arguments):
        await asyncio.sleep(pause_s)
        pause_s = min(RETRY_S_MAX, 1.3 * pause_s)


class Keys:
    def __init__(self, calls: Calls, promises: Promises) -> None:
        self._contradictions = Contradictions(promises)
        self._calls = calls
        #: The latest grant of each key for which no release has been sent.
        self.held: dict[str, Event] = {}
        #: The keys whose release was confirmed.
        self.free: list[str] = []
        #: Whether the lock has refused an acquire. Until then, a rival might wait for the holder.
        self.can_refuse = False
        #: Whether a key stays taken or unavailable.
        self.is_stuck = False
        #: The acquires of each key that have had no answer, and may hold it.
        self._unanswered: Counter[str] = Counter()

    @property
    def has_suspect(self) -> bool:
        """Whether the walk should end. The next fault might repair the damage."""
        return self.is_stuck or self._contradictions.found

    async def _acquire(self, node: str, key: str, *, must_be_free: bool = False) -> Event | None:
        """Return the grant or the refusal; None after an error."""
        is_fresh, until_s = key not in self._unanswered, now_s() + self._calls.lease_s
        self._unanswered[key] += 1
        answer = await self._calls.acquire(node, key, must_be_free=must_be_free)
        if answer is None or not (answer.type == "ok" or answer.error == HELD):
            return None
        self._unanswered[key] -= 1
        self.can_refuse |= answer.error == HELD
        if answer.type == "ok":
            self._contradictions.note_grant(answer, until_s)
        elif is_fresh:
            self._contradictions.note_fresh_refusal()
        return answer

    async def _use(self, grant: Event, f: str, leases: int = 1) -> Event | None:
        seen = self._contradictions
        was_replaced, until_s = seen.is_replaced(grant), now_s() + leases * self._calls.lease_s
        if f == "release":
            seen.note_lease(grant, 0)
        answer = await self._calls.use(grant, f, leases)
        if answer is not None and f != "release":
            seen.note_answer(grant, answer, was_replaced=was_replaced)
            if (f, answer.type) == ("renew", "ok"):
                seen.note_lease(grant, until_s)
        return answer

    async def take(self, node: str, key: str | None = None) -> Event | None:
        """Try once to get a key, by default a fresh one, and keep it. Return its grant."""
        key = key or self._calls.new_key()
        if key in self.free:
            self.free.remove(key)
        answer = await self._acquire(node, key)
        if answer is None or answer.type != "ok":
            return None
        self.held[key] = answer
        return answer

    async def release(self, grant: Event) -> bool:
        """Try once to release a grant, and return whether that is settled."""
        key = str(grant.key)
        if self.held.get(key) is grant:
            del self.held[key]
        answer = await self._use(grant, "release")
        if answer is not None and answer.type == "ok" and key not in self.held and key not in self.free:
            self.free.append(key)
        return answer is None or has_worked(answer)

    async def renew(self, grant: Event, leases: int = 1) -> bool:
        """Try once to renew a grant for so many leases, and return whether another renewal could succeed."""
        answer = await self._use(grant, "renew", leases)
        return answer is not None and (answer.type == "ok" or not has_worked(answer))

    async def check(self, grant: Event) -> bool:
        """Let a holder ask whether it still has its lock, and return whether that is settled."""
        answer = await self._use(grant, LOST)
        return answer is None or has_worked(answer)

    async def challenge(self, node: str, key: str) -> bool:
        """Let a rival ask for a key that may be held, and return whether the node answered."""
        answer = await self._acquire(node, key)
        if answer is not None and answer.type == "ok":
            await self._use(answer, "release")
        return answer is not None

    async def demand(self, node: str, key: str) -> None:
        """Acquire and release a free key. If it is refused, ask as often as the checker needs."""
        if key not in self.free or self._unanswered[key]:
            return
        self.free.remove(key)
        for _ in range(REFUSALS_MIN + 1):
            if (answer := await self._acquire(node, key, must_be_free=True)) is None:
                return
            if answer.type == "ok":
                await self.release(answer)
                return
            await asyncio.sleep(ISOLATED_NS / 1e9)
        self.is_stuck = True
