"""`fencepost try`: runs a series of checks on an adapter against a healthy server, and describes the results.

Most adapter mistakes show without any fault: an exception instead of None, seconds confused with milliseconds, a lock
that is not exclusive. Each check uses its own key, so a stuck lock does not affect the others. Timings are reported,
but count as wrong only if a busy machine cannot explain them.

An adapter may take its lease from each call or from `server.lease_s`, so the two always agree. The clients are
restarted between the checks that need a lease to outlast them and those that wait for one to end.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from enum import StrEnum

from checker import Promises
from checker.claims import acquire_timeouts, availability, mutual_exclusion, unexpected_exceptions
from checker.error_reasons import GAVE_UP, HELD, RAISED, REASON, Reason
from checker.faults.exemptions import RENEWED_WITH_LEFT
from checker.operations import STEPPED_DOWN
from checker.promises import EXPIRY_FACTOR_MAX, OF_SEVERAL, Lease, missing
from checker.service import slow_service
from cluster.errors import PlaceError
from cluster.libraries.adapter_metadata import Adapter
from cluster.libraries.clients import LibraryClient, LibraryClients
from cluster.systems.base import UNABLE, NodeUnreachable, Outcome
from fencepost.results.bugs.checked_calls import CallLog, CheckedCall

#: The lease for checks that wait for an expiry, unless the lock declares a longer minimum. etcd allows no shorter one.
SHORT_LEASE_S = 3.0
LONG_LEASE_S = 30.0
#: A lock that outlives its lease by this much is considered not to expire.
LATE_S = 4.0
#: A lock that is refused for this long after its lease would violate `available` in many cases.
OVERDUE_S = 2.0
#: How long a server may take to notice that a client's session has ended.
SESSION_S = 15.0
#: The timeout of each call, in addition to its wait.
TIMEOUT_S = 20.0
PATIENCE_S = 8.0
POLL_S = 0.1
#: A call that takes this much longer than its limit is taken to block.
BLOCKED_S = 3.0
_UNTIMELY = "waits until the lock is released; `timely` is not promised"
_WHICH = "either the lock or the promise is wrong"
_LEASES: dict[Lease, str] = {
    "ends": "ends after its lease",
    "renewed": "is renewed while its client lives",
    "session": "ends with its client's session",
    "never": "lasts until it is released",
}

CLIENTS = ("client-0", "client-1", "client-2", "client-3")
#: The last client takes all but one of a semaphore's permits, so that the others contend for that one.
CROWD = 3


class CheckStatus(StrEnum):
    FINE = "ok"
    NOTE = "note"
    UNKNOWN = "unknown"
    WRONG = "wrong"


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of one adapter check. `tried` describes the check, and `found` what happened and how to fix it.

    For a wrong result, `claim` is the checker's claim that the same behaviour would violate in a run, and `promise` is
    the adapter's promise that it contradicts, if any. `observed` is the value that this promise has in fact.
    """

    tried: str
    found: str
    mark: CheckStatus = CheckStatus.FINE
    claim: str = availability.CLAIM
    promise: str | None = None
    observed: str | int | bool | None = None
    #: The calls that led to a wrong result.
    calls: tuple[CheckedCall, ...] = ()


def _short_lease_s(adapter: Adapter, wanted_s: float) -> float:
    return max(wanted_s, math.ceil(adapter.promises.get("min_lease_s") or 0))


def first_lease_s(adapter: Adapter, short_lease_s: float = SHORT_LEASE_S) -> float:
    """Return the lease of the first checks. A candidate may have to wait for its predecessor's lease to expire."""
    short_lease_s = _short_lease_s(adapter, short_lease_s)
    return short_lease_s if adapter.form == "election" else max(LONG_LEASE_S, short_lease_s)


class AdapterChecks:
    """Runs the checks on clients that have already started.

    `short_lease_s` is the lease of the checks that wait for an expiry. Afterwards `lease` is the observed expiry
    behaviour, as a value of `Promises.lease`, or None if it is unknown. A lock may outlive its lease by `late_s`.
    """

    def __init__(
        self, clients: LibraryClients, promises: Promises, short_lease_s: float = SHORT_LEASE_S, late_s: float = 0
    ) -> None:
        self._overdue_s = OVERDUE_S + late_s
        self._clients = clients
        self._promises = promises
        self._unpromised = clients.adapter.unpromised
        self._timely = "timely" not in self._unpromised and not clients.adapter.makes_locks
        self._ignores_wait = False
        self._admits_anyone = False
        self._election = clients.adapter.form == "election"
        self._short_s = _short_lease_s(clients.adapter, short_lease_s)
        self._lease_s = first_lease_s(clients.adapter, short_lease_s)
        self._keys = 0
        self._log = CallLog()
        self._tokens: list[int] = []
        self._acquired = False
        self._crowd = 0
        #: The latest time at which `_free_after` saw a lock held.
        self._refused_s = 0.0
        self.lease: str | None = None

    async def run(self) -> AsyncIterator[CheckResult]:
        """Yield the result of each check. Stop early if even a free lock cannot be acquired."""
        async for answer in self._answers():
            yield replace(answer, calls=tuple(self._log.calls)) if answer.mark is CheckStatus.WRONG else answer

    async def _answers(self) -> AsyncIterator[CheckResult]:
        await self._use_lease(self._lease_s)
        first = await self._free_lock()
        if self._promises.permits > 1 and self._acquired:
            yield self._permits()
        yield first
        if (first.mark is CheckStatus.WRONG and not self._acquired) or self._crowd < self._promises.permits - 1:
            return
        for question in (
            self._second_client,
            self._other_key,
            self._waiter_gives_up,
            self._waiter_is_served,
            self._second_release,
            self._renewal,
            *([self._readers] if self._promises.shared else []),
            self._lease,
            self._dead_waiter,
        ):
            self._log = CallLog()
            async for answer in question():
                yield answer
        if self._tokens:
            yield self._increase()
        if calls := sorted(self._clients.blocking_calls):
            found = f"is blocked by {', and by '.join(calls)}; every other task waits meanwhile"
            yield CheckResult("the event loop", found, CheckStatus.NOTE)

    async def blocks(self) -> bool:
        """Return whether an acquire that is asked not to wait is still waiting when the holder releases the lock."""
        await self._use_lease(self._lease_s)
        return (await self._contend(await self._key(), wait_s=0))[0] is None

    async def _use_lease(self, lease_s: float) -> None:
        self._lease_s = lease_s
        await self._clients.use_lease(lease_s)

    async def _free_lock(self) -> CheckResult:
        key = await self._key()
        outcome, seconds = await self._acquire(0, key)
        self._acquired = outcome.type == "ok"
        if not self._acquired:
            return CheckResult("a free lock", f"could not be acquired: {_describe(outcome)}", CheckStatus.WRONG)
        released = await self._release(0, key, outcome)
        if released.type != "ok" and released.error != STEPPED_DOWN:
            return CheckResult(
                "a free lock", f"was acquired, but its release failed: {_describe(released)}", CheckStatus.WRONG
            )
        return CheckResult("a free lock", f"is acquired after {seconds:.2f} s, and released")

    async def _second_client(self) -> AsyncIterator[CheckResult]:
        key, what = await self._key(), "a second client that does not wait"
        second, seconds = await self._contend(key, wait_s=0)
        if second is None:
            yield CheckResult(what, _UNTIMELY)
        elif second.type == "ok":
            yield self._overlap(what, f"got the lock as well: {self._too_many} HOLD IT AT ONCE, without any fault")
            self._admits_anyone = True
        elif second.error in (HELD, GAVE_UP):  # an election has no try-lock
            slow = ", although it should not have waited" if seconds > 2 and second.error == HELD else ""
            yield CheckResult(
                what, f"is refused after {seconds:.2f} s{slow}", CheckStatus.NOTE if slow else CheckStatus.FINE
            )
        else:
            yield CheckResult(
                what,
                f"{_describe(second)}; acquire must return None when another client holds the lock",
                CheckStatus.WRONG,
                _claim_of_refusal(second),
            )

    async def _contend(
        self, key: str, wait_s: float, shared: tuple[bool, bool] = (False, False)
    ) -> tuple[Outcome | None, float]:
        """Return the outcome and the duration in seconds of a second client's acquire on a held lock.

        The outcome is None if it blocked until the release, which is allowed unless `timely` is promised.
        """
        first, _ = await self._acquire(0, key, shared=shared[0])
        if first.type != "ok":
            return first, 0.0
        asking = asyncio.create_task(self._acquire(1, key, wait_s=wait_s, shared=shared[1]))
        done, _ = await asyncio.wait({asking}, timeout=None if self._timely else wait_s + BLOCKED_S)
        await self._release(0, key, first)
        second, seconds = await asking
        await self._release(1, key, second)
        return (None if not done and second.type == "ok" else second), seconds

    async def _other_key(self) -> AsyncIterator[CheckResult]:
        held, free = await self._key("1"), await self._key("10")
        first, _ = await self._acquire(0, held)
        for what, key in (("another lock", free), ("a lock whose name has the same prefix", f"{held}0")):
            second, _ = await self._acquire(1, key)
            if second.type == "ok":
                yield CheckResult(what, "can be acquired meanwhile")
                await self._release(1, key, second)
            else:
                yield CheckResult(
                    what, f"cannot be acquired while {held} is held: {_describe(second)}", CheckStatus.WRONG
                )
        await self._release(0, held, first)

    async def _waiter_gives_up(self) -> AsyncIterator[CheckResult]:
        key, what = await self._key(), "a waiter with a 1 s timeout"
        second, seconds = await self._contend(key, wait_s=1)
        if second is None:
            yield CheckResult(what, _UNTIMELY)
        elif second.type == "ok":
            yield self._overlap(what, f"got the lock while another client held it: {self._too_many} HOLD IT")
        elif second.error != GAVE_UP:
            hung = (second.value or {}).get(REASON) == Reason.NO_ANSWER and self._timely
            found = f"{_describe(second)}; acquire must return None when it gives up"
            yield CheckResult(
                what, found, CheckStatus.WRONG, acquire_timeouts.CLAIM if hung else _claim_of_refusal(second)
            )
        elif seconds < 0.5 and self._timely:
            self._ignores_wait = True
            found = f"gave up after {seconds:.2f} s: the adapter may be ignoring wait_s"
            found += '. If the lock never waits, list "timely" in `unpromised`'
            yield CheckResult(what, found, CheckStatus.WRONG, acquire_timeouts.CLAIM)
        else:
            mark = CheckStatus.NOTE if seconds > 4 else CheckStatus.FINE
            unchecked = "" if self._timely else "; `timely` is not promised"
            yield CheckResult(what, f"gives up after {seconds:.2f} s{unchecked}", mark)

    async def _waiter_is_served(self) -> AsyncIterator[CheckResult]:
        key, what = await self._key(), "a waiter, when the lock is released"
        first, _ = await self._acquire(0, key)
        waiting = asyncio.create_task(self._acquire(1, key, wait_s=PATIENCE_S))
        await asyncio.sleep(0.5)
        released_at, left = time.monotonic(), waiting.done()
        await self._release(0, key, first)
        second, _ = await waiting
        if second.type == "ok":
            served = CheckResult(what, f"acquires it {time.monotonic() - released_at:.2f} s later")
            yield (
                CheckResult(what, "was not checked, because it got the lock sooner", CheckStatus.NOTE)
                if left
                else served
            )
            await self._release(1, key, second)
        elif second.error == GAVE_UP and not self._timely:
            return  # an acquire that need not wait leaves no waiter to check
        elif second.error == GAVE_UP and left and self._ignores_wait:  # already reported, and nothing is stuck
            yield CheckResult(what, "was not checked, because the waiter had already given up", CheckStatus.NOTE)
        else:
            yield CheckResult(what, f"does not get it within {PATIENCE_S:g} s: {_describe(second)}", CheckStatus.WRONG)

    async def _second_release(self) -> AsyncIterator[CheckResult]:
        key, what = await self._key(), "a second release of the same lock"
        first, _ = await self._acquire(0, key)
        await self._release(0, key, first, keeps=True)
        second, _ = await self._acquire(1, key)
        again = await self._release(0, key, first)
        if again.error == UNABLE:
            yield CheckResult(what, "is not possible with this API")
            await self._release(1, key, second)
            return
        asking = asyncio.create_task(self._acquire(2, key))
        done, _ = await asyncio.wait({asking}, timeout=None if self._timely else BLOCKED_S)
        await self._release(1, key, second)
        third, _ = await asking
        await self._release(2, key, third)
        if done and third.type == "ok" and second.type == "ok":
            yield self._overlap(what, f"frees the lock of the client that now holds it: {self._too_many} HOLD IT")
        elif again.type == "ok":
            yield CheckResult(what, "reports success and does nothing", _note("answers" not in self._unpromised))
        elif again.type == "fail":
            yield CheckResult(what, "reports that the lock is no longer held")
        else:
            name = (again.error or "").removeprefix(RAISED).partition(":")[0]
            advice = f"; if {name} always means that nothing has happened, list it in `certain`"
            yield CheckResult(what, f"{_describe(again)}{advice}", CheckStatus.NOTE)

    async def _renewal(self) -> AsyncIterator[CheckResult]:
        key = await self._key()
        grant, _ = await self._acquire(0, key)
        if unclear := _unclear("a lock to renew and check", grant, grant):
            yield unclear
            return
        client = await self._client(0)
        number = (grant.value or {}).get("grant", 0)
        renewed = await self._log.record(CheckedCall(0, "renew", key), client.renew(key, number, None), number)
        if renewed.error != UNABLE:
            fine = renewed.type == "ok"
            yield CheckResult("a renewal", "works" if fine else _describe(renewed), _wrong(not fine))
        lost = await self._log.record(CheckedCall(0, "lost", key), client.lost(key, number), number)
        if lost.error != UNABLE:
            fine = lost.error == HELD
            words = "reports that it is held" if fine else f"wrongly reports that it is lost: {_describe(lost)}"
            yield CheckResult("the holder's check of its lock", words, _wrong(not fine))
        await self._release(0, key, grant)

    async def _lease(self) -> AsyncIterator[CheckResult]:
        """Check whether an unreleased lock expires and, if not, whether it ends when its client is killed."""
        await self._use_lease(self._short_s)
        before = time.monotonic()  # other permits that ignore the lease of their call may expire first
        key, what = await self._key(lasting=True), f"an unreleased lock (lease {self._short_s:g} s)"
        first, _ = await self._acquire(0, key)
        granted = time.monotonic()
        # No client asks for this lock meanwhile, and its holder stays alive.
        control = await self._key(lasting=True) if self._promises.lease == "ends" else None
        if control is not None and (await self._acquire(2, control))[0].type != "ok":
            control = None
        free, answer = await self._free_after(before, key, self._late_s)
        lasted_s = self._refused_s - granted  # unlike `free`, a busy machine cannot lengthen this
        if unclear := _unclear(what, first, answer):
            yield unclear
        elif free is None:
            yield await self._lasting_lease(what, key, control, first, granted)
        elif free < self._short_s * 0.9:
            yield self._overlap(what, f"was granted to another client after {free:.1f} s, before it expired")
        else:
            self.lease = "ends"
            yield self._ended(what, f"ends after {free:.1f} s", lasted_s)
            lost = await (await self._client(0)).lost(key, (first.value or {}).get("grant", 0))
            if lost.error == HELD:
                yield CheckResult(
                    "the holder of the expired lock", "is still told that it holds the lock", CheckStatus.NOTE
                )
            elif lost.type == "ok":
                yield CheckResult("the holder of the expired lock", "is told that it has lost the lock")

    @property
    def _late_s(self) -> float:
        return self._short_s * (self._promises.expiry_factor or 1) + LATE_S

    async def _lasting_lease(
        self, what: str, key: str, control: str | None, first: Outcome, granted: float
    ) -> CheckResult:
        """Return what ends a lock that has outlived its lease: being left alone, more time, or its client's end."""
        promises = self._promises
        if await self._is_free(control, 0):
            self.lease = "ends"
            if await self._is_free(key, 0):
                return self._ended(what, f"ends after {self._late_s:g} s", self._late_s)
            found = f"ends only if no other client asks for it: refused acquires kept it held for {self._late_s:g} s"
            return CheckResult(what, found, CheckStatus.WRONG)
        await self._client(1)
        before = time.monotonic()
        await self._clients.kill([CLIENTS[0]])
        killed = time.monotonic()
        self._log.killed(0)
        budget_s = max(SESSION_S, (promises.session_timeout_s or 0) * (promises.expiry_factor or 1) + LATE_S)
        if control is not None and promises.permits == 1:  # a semaphore's other permits would expire first
            budget_s = max(budget_s, min(LONG_LEASE_S, (EXPIRY_FACTOR_MAX - 2) * self._short_s))
        free, answer = await self._free_after(before, key, budget_s)
        refused_at = self._refused_s
        ended_anyway = free is not None and await self._is_free(control, 1)
        await self._clients.restart([CLIENTS[0]])
        if unclear := _unclear(what, first, answer):
            return unclear
        if free is None:
            self.lease = "never"
            return self._promised(what, f"stays held, even {budget_s:g} s after its client is killed")
        if ended_anyway:
            self.lease = "ends"
            return self._ended(what, f"ends after {before + free - granted:.1f} s", refused_at - granted)
        return self._ended_with_client(what, free, refused_at - killed)

    def _ended_with_client(self, what: str, free_s: float, lasted_s: float) -> CheckResult:
        promised = self._promises.lease
        if promised == "renewed" and not self._election and lasted_s > self._late_s:
            self.lease = "renewed"
            found = f"was still held {lasted_s:.1f} s after its client was killed; its renewals may add up"
            if factor := slow_service.expiry_factor(lasted_s, self._short_s):
                found += f". If the server expires leases that late, declare `{slow_service.expiry_promise(factor)}`"
            return CheckResult(what, found, CheckStatus.WRONG)
        # A renewed lock has part of its lease left. One that ends at once was tied to its connection.
        seems: Lease = "session" if lasted_s < self._short_s * RENEWED_WITH_LEFT else "renewed"
        self.lease = promised if promised in ("renewed", "session") else seems
        found = f"stays while its client lives, and ends {free_s:.1f} s after the client is killed"
        return self._ended(what, found, lasted_s)

    async def _is_free(self, key: str | None, within_s: float) -> bool:
        return key is not None and (await self._free_after(time.monotonic(), key, within_s))[0] is not None

    def _ended(self, what: str, found: str, lasted_s: float) -> CheckResult:
        """Return the result for a lock that was still refused `lasted_s` after its lease or session began to run."""
        promises = self._promises
        life_s = promises.session_timeout_s if self.lease == "session" else self._short_s
        # A client that waits for the lock may notice its end late.
        if self.lease != promises.lease or life_s is None or self._election or not self._timely:
            return self._promised(what, found)
        overdue_s = lasted_s - life_s * (promises.expiry_factor or 1)
        if overdue_s <= self._overdue_s:
            return CheckResult(what, found)
        found += f", so locks expire {overdue_s:.0f} s late"
        if (factor := slow_service.expiry_factor(lasted_s, life_s)) is None:
            return CheckResult(what, found, CheckStatus.WRONG)
        found += f". If the server is designed so, declare `{slow_service.expiry_promise(factor)}` in the adapter"
        return CheckResult(what, found, CheckStatus.WRONG, promise="expiry_factor", observed=factor)

    def _promised(self, what: str, found: str) -> CheckResult:
        promised = self._promises.lease
        if self.lease == promised:
            return CheckResult(what, found)
        found += f', but the adapter promises that it {_LEASES[promised]} ("lease": "{promised}"); {_WHICH}'
        # A lock that never ends, or that ends under a live holder, is more likely a bug than a design.
        if self.lease in ("renewed", "session"):
            found += f'. A lock that is designed to behave so has `promises = {{"lease": "{self.lease}"}}`'
        early = self.lease == "ends" or promised == "never"
        claim = self._exclusion if early else availability.CLAIM
        return CheckResult(what, found, CheckStatus.WRONG, claim, "lease", self.lease)

    async def _free_after(self, since: float, key: str, budget_s: float) -> tuple[float | None, Outcome]:
        """Return the seconds from `since` until another client acquires the lock (None if never), and its last answer.

        An acquire that can only block is ended with its process, and counts as refused. A second one follows within
        the budget, because a waiter need not notice an expiry.
        """
        may_block = not self._timely and not self._election
        while True:
            left_s = since + budget_s - time.monotonic()
            timeout_s = max(BLOCKED_S, left_s - BLOCKED_S) if may_block else TIMEOUT_S
            outcome, took_s = await self._acquire(1, key, timeout_s=timeout_s)
            # An acquire that can only block is refused for as long as it waits.
            if may_block or self._election or outcome.type != "ok":
                self._refused_s = time.monotonic() - took_s * (outcome.type != "ok")
            if may_block and (outcome.value or {}).get(REASON) == Reason.NO_ANSWER:
                outcome = Outcome("info", error=GAVE_UP)
            seconds = time.monotonic() - since
            if outcome.type == "ok":
                await self._release(1, key, outcome)
                return seconds, outcome
            if seconds >= budget_s:
                return None, outcome
            await asyncio.sleep(POLL_S)

    async def _dead_waiter(self) -> AsyncIterator[CheckResult]:
        key, what = await self._key(), "a waiter that is killed"
        await self._client(1)  # a client that is killed while it restarts stays down
        first, _ = await self._acquire(0, key)
        waiting = asyncio.create_task(self._acquire(1, key, wait_s=PATIENCE_S))
        await asyncio.sleep(0.5)
        await self._clients.kill([CLIENTS[1]])
        await waiting
        await self._release(0, key, first)
        released_at = time.monotonic()
        third, _ = await self._acquire(2, key, wait_s=SESSION_S)
        seconds = time.monotonic() - released_at
        await self._clients.restart([CLIENTS[1]])
        if third.type != "ok":
            yield CheckResult(what, f"blocks the others for at least {SESSION_S:g} s", CheckStatus.NOTE)
            return
        await self._release(2, key, third)
        blocks = seconds > 1
        yield CheckResult(
            what, f"blocks the others for {seconds:.1f} s" if blocks else "blocks no other client", _note(blocks)
        )

    def _permits(self) -> CheckResult:
        """Report whether all of a semaphore's permits can be held at once.

        The other checks verify that one more acquire is refused.
        """
        permits = self._promises.permits
        if self._crowd < permits - 1:
            found = f"cannot be held at once: only {self._crowd + 1} were granted; {_WHICH}"
            return CheckResult(
                f"its {permits} permits", found, CheckStatus.WRONG, promise="permits", observed=self._crowd + 1
            )
        return CheckResult(f"its {permits} permits", "can be held at once")

    async def _readers(self) -> AsyncIterator[CheckResult]:
        for what, first, second, together in (
            ("a second reader", True, True, True),
            ("a writer, while a reader holds it", True, False, False),
            ("a reader, while a writer holds it", False, True, False),
        ):
            key = await self._key()
            other, _ = await self._contend(key, 0, (first, second))
            granted = other is not None and other.type == "ok"
            found = _UNTIMELY if other is None else "gets the lock as well" if granted else _describe(other)
            if granted is together:
                yield CheckResult(what, found)
            elif granted:
                yield self._overlap(what, found)
            else:
                yield CheckResult(
                    what,
                    f"does not get the lock ({found}); {_WHICH}",
                    CheckStatus.WRONG,
                    promise="shared",
                    observed=False,
                )

    def _increase(self) -> CheckResult:
        what = "fencing tokens"
        if self._tokens == sorted(set(self._tokens)):
            return CheckResult(what, f"increase from grant to grant: {self._tokens[0]} to {self._tokens[-1]}")
        return CheckResult(what, f"differ by key ({', '.join(map(str, self._tokens[:8]))}, ...)")

    # ---- calls

    async def _key(self, end: str = "", *, lasting: bool = False) -> str:
        """Return a fresh key that admits exactly one more holder: a semaphore's other permits are taken first.

        With `lasting` they ask for the long lease, so that the last permit is the first to expire.
        """
        self._keys += 1
        key = f"try-{self._keys}-{time.time_ns()}{end}"
        lease_s = max(LONG_LEASE_S * lasting, self._lease_s)
        taken = [(await self._acquire(CROWD, key, lease_s=lease_s))[0].type for _ in range(self._promises.permits - 1)]
        self._crowd = taken.count("ok")
        return key

    def _overlap(self, what: str, found: str) -> CheckResult:
        if self._admits_anyone:  # so this grant shows nothing about a wait, a release or an expiry
            return CheckResult(
                what, "cannot be checked, because a second client gets the lock anyway", CheckStatus.NOTE
            )
        return CheckResult(what, found, CheckStatus.WRONG, self._exclusion)

    @property
    def _exclusion(self) -> str:
        """The claim that limits the number of holders."""
        return next(claim for claim in (mutual_exclusion.CLAIM, *OF_SEVERAL) if not missing(claim, self._promises))

    @property
    def _too_many(self) -> str:
        return "TWO CLIENTS" if self._promises.permits == 1 else f"{self._promises.permits + 1} CLIENTS"

    async def _client(self, number: int, timeout_s: float = TIMEOUT_S) -> LibraryClient:
        """Connect to a client, waiting for its process if it is restarting."""
        deadline = time.monotonic() + 3 * TIMEOUT_S
        while True:
            try:
                return await self._clients.connect(CLIENTS[number], timeout_s)
            except NodeUnreachable as problem:
                if time.monotonic() > deadline:
                    raise PlaceError(f"{CLIENTS[number]} did not restart: {problem}") from problem
                await asyncio.sleep(POLL_S)

    async def _acquire(
        self,
        number: int,
        key: str,
        *,
        lease_s: float = 0,
        wait_s: float | None = None,
        shared: bool = False,
        timeout_s: float = TIMEOUT_S,
    ) -> tuple[Outcome, float]:
        client, before = await self._client(number, timeout_s), time.monotonic()
        if self._election:
            # Polling would fail: a candidate may have to watch the lease for its whole duration.
            wait_s = PATIENCE_S if wait_s is None else wait_s
        acquire = client.acquire_shared if shared else client.acquire
        call = CheckedCall(number, "acquire", key, lease_s=lease_s or self._lease_s, wait_s=wait_s or 0, shared=shared)
        asking = acquire(key, round(call.lease_s * 1000), round(call.wait_s * 1000))
        outcome = await (asking if number == CROWD else self._log.record(call, asking))
        if outcome.type == "ok" and (token := (outcome.value or {}).get("token")) is not None:
            self._tokens.append(token)
        if client.gone:
            await client.close()
        return outcome, time.monotonic() - before

    async def _release(self, number: int, key: str, grant: Outcome, *, keeps: bool = False) -> Outcome:
        if grant.type != "ok":
            return grant
        client = (await self._client(number)).using(keeps=keeps)
        held = (grant.value or {})["grant"]
        return await self._log.record(CheckedCall(number, "release", key), client.release(key, held), held)


def _note(noted: bool) -> CheckStatus:
    return CheckStatus.NOTE if noted else CheckStatus.FINE


def _wrong(wrong: bool) -> CheckStatus:
    return CheckStatus.WRONG if wrong else CheckStatus.FINE


def _unclear(what: str, holder: Outcome, rival: Outcome) -> CheckResult | None:
    """Return a result without a verdict if the holder got no grant, or the rival got neither a grant nor a refusal."""
    if holder.type != "ok":
        return CheckResult(what, f"no verdict: it could not be acquired: {_describe(holder)}", CheckStatus.UNKNOWN)
    if rival.type != "ok" and rival.error not in (HELD, GAVE_UP):
        return CheckResult(
            what, f"no verdict: another client's acquire failed: {_describe(rival)}", CheckStatus.UNKNOWN
        )
    return None


def _claim_of_refusal(outcome: Outcome) -> str:
    """Return the claim that an acquire of a held lock violates if it does not end with a refusal."""
    has_raised = (outcome.value or {}).get(REASON) == Reason.RAISED
    return unexpected_exceptions.CLAIM if has_raised else availability.CLAIM


def _describe(outcome: Outcome) -> str:
    if outcome.type == "ok":
        return "it worked"
    return outcome.error or outcome.type
