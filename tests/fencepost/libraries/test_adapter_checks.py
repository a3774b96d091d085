"""What `fencepost try` concludes about leases and about locks that block, in virtual time."""

from __future__ import annotations

import asyncio
import math
import re
from collections.abc import Callable, Collection
from types import SimpleNamespace

import pytest

from checker import Promises
from cluster.places.sim.loop import VirtualLoop
from cluster.systems.base import UNABLE, Outcome
from fencepost.campaigns.libraries import adapter_checks
from fencepost.campaigns.libraries.adapter_checks import CheckStatus


class Clients:
    """All clients and their server. A lock lasts `lasts_s` (0: its lease), or `outlives_s` past its client's kill."""

    gone = False
    blocking_calls = ()

    def __init__(self, now: Callable[[], float], lasts_s: float, outlives_s: float) -> None:
        self.now, self.lasts_s, self.outlives_s = now, lasts_s, outlives_s
        self.until: dict[str, float] = {}
        self.holders: dict[str, str] = {}
        self.leases: dict[str, int] = {}
        self.raises: Callable[[bool], bool] = lambda _: False
        self.waits: Callable[[int], bool] = lambda _: False

    async def connect(self, name: str, timeout: float) -> Clients:
        self.name, self.timeout_s = name, timeout
        return self

    def using(self, **_: object) -> Clients:
        return self

    async def use_lease(self, lease_s: float) -> None:
        self.lease_s = lease_s

    async def acquire(self, key: str, lease_ms: int, wait_ms: int) -> Outcome:
        limit = self.now() + self.timeout_s + wait_ms / 1000
        while self.waits(wait_ms) and self.now() < self.until.get(key, 0):
            if self.now() > limit:
                return Outcome("info", {"reason": "no-answer"}, "no answer")
            await asyncio.sleep(0.05)
        if self.now() < self.until.get(key, 0):
            if self.raises(lease_ms != self.leases[key]):
                return Outcome("info", error="raised LeaseSettingsMismatch: no")
            return Outcome("fail", error="held")
        self.until[key], self.leases[key] = self.now() + (self.lasts_s or self.lease_s), lease_ms
        self.holders[key] = self.name
        return Outcome("ok", {"grant": 1})

    async def release(self, key: str, grant: int) -> Outcome:
        self.until[key] = 0
        return Outcome("ok")

    async def lost(self, *_: object) -> Outcome:
        return Outcome("fail", error=UNABLE)

    renew = lost

    async def kill(self, names: Collection[str]) -> None:
        await asyncio.sleep(vars(self).get("kill_s", 0))
        for key in (key for key, holder in self.holders.items() if holder in names):
            self.until[key] = min(self.until[key], self.now() + self.outlives_s)

    async def restart(self, names: Collection[str]) -> None:
        pass


@pytest.fixture
def checked(monkeypatch):
    """Return a function that runs the checks, and returns their results, and whether the lock can only block."""
    loop = VirtualLoop()
    monkeypatch.setattr(adapter_checks, "time", SimpleNamespace(monotonic=loop.time, time_ns=lambda: loop.now))

    def check(promised, lasts_s, outlives_s, unpromised=(), **attributes):
        clients = Clients(loop.time, lasts_s, outlives_s)
        vars(clients).update(
            attributes, adapter=SimpleNamespace(unpromised=unpromised, makes_locks=False, form="calls", promises={})
        )
        tried = adapter_checks.AdapterChecks(clients, Promises.of({"lease": promised}))

        async def answers():
            blocks = await tried.blocks()
            return [one async for one in tried.run()], blocks

        return loop.run_until_complete(answers())

    return check


@pytest.fixture
def unreleased(checked):
    def check(*arguments, **attributes):
        (answer,) = (one for one in checked(*arguments, **attributes)[0] if one.tried.startswith("an unreleased lock"))
        return answer

    return check


@pytest.mark.parametrize("can_try", [False, True])
@pytest.mark.parametrize(
    ("promised", "lasts_s", "outlives_s"),
    [("ends", 0, math.inf), ("session", math.inf, 1), ("never", math.inf, math.inf)],
)
def test_a_correct_lock_that_blocks_and_has_one_lease_per_client_is_fine(
    checked, can_try, promised, lasts_s, outlives_s
):
    answers, blocks = checked(promised, lasts_s, outlives_s, ["timely"], waits=lambda ms: ms or not can_try)
    # This double frees the lock at any release.
    assert {one.mark for one in answers if "second release" not in one.tried} == {CheckStatus.FINE}
    assert blocks is not can_try


def test_a_lock_that_always_grants_fails_only_the_plain_check(checked):
    answers, _ = checked("ends", -1, math.inf)
    assert [one.tried for one in answers if one.mark is CheckStatus.WRONG] == ["a second client that does not wait"]


def test_a_blocking_lock_that_never_expires_contradicts_its_promise(unreleased):
    answer = unreleased("ends", math.inf, math.inf, ["timely"], waits=lambda _: True)
    assert (answer.mark, answer.promise) == (CheckStatus.WRONG, "lease")


@pytest.mark.parametrize(
    ("promised", "lasts_s", "outlives_s", "claim", "named"),
    [
        ("ends", math.inf, 0.1, "available", ["session"]),
        ("ends", math.inf, 2, "available", ["renewed"]),
        ("ends", math.inf, math.inf, "available", []),  # a deadlock is not offered as a promise
        ("session", 3, math.inf, "mutual-exclusion", []),  # nor is losing the lock while alive
    ],
)
def test_a_contradicted_promise_is_wrong(unreleased, promised, lasts_s, outlives_s, claim, named):
    answer = unreleased(promised, lasts_s, outlives_s)
    assert (answer.mark, answer.promise, answer.claim) == (CheckStatus.WRONG, "lease", claim)
    assert re.findall(r'promises = {"lease": "(\w+)"', answer.found) == named


@pytest.mark.parametrize(
    ("promised", "lasts_s", "outlives_s"),
    [("ends", 3, math.inf), ("session", math.inf, 10), ("never", math.inf, math.inf)],
)
def test_a_kept_promise_is_fine(unreleased, promised, lasts_s, outlives_s):
    assert unreleased(promised, lasts_s, outlives_s).mark is CheckStatus.FINE


@pytest.mark.parametrize(("outlives_s", "mark"), [(3, CheckStatus.FINE), (10, CheckStatus.WRONG)])
def test_a_renewed_lock_outlives_its_client_by_one_lease_at_most(unreleased, outlives_s, mark):
    answer = unreleased("renewed", math.inf, outlives_s)
    assert (answer.mark, answer.claim, answer.promise) == (mark, "available", None)


@pytest.mark.parametrize(("lasts_s", "factor"), [(4.5, None), (6, 2), (7.05, 3), (9, 3), (20, 7), (30, 10)])
def test_a_lock_that_expires_late_is_neither_stuck_nor_renewed(unreleased, lasts_s, factor):
    answer = unreleased("ends", lasts_s, math.inf)
    assert (answer.promise, answer.observed) == (factor and "expiry_factor", factor)


def test_a_renewed_lock_can_expire_late_too(unreleased):
    assert unreleased("renewed", math.inf, 5.8).observed == 2


def test_a_slow_kill_does_not_make_a_session_look_renewed(unreleased):
    assert unreleased("ends", math.inf, 0, kill_s=2).observed == "session"


def test_a_lock_with_one_lease_per_key_is_fine(unreleased):
    assert unreleased("renewed", math.inf, 2, raises=lambda other_lease: other_lease).mark is CheckStatus.FINE


def test_a_rival_that_raises_gives_no_verdict(unreleased):
    answer = unreleased("renewed", math.inf, 2, raises=lambda _: True)
    assert (answer.mark, answer.promise) == (CheckStatus.UNKNOWN, None)
    assert "LeaseSettingsMismatch" in answer.found


@pytest.mark.parametrize(("sleeps", "claim"), [(False, "timely"), (True, "available")])
def test_only_a_waiter_that_waits_can_show_a_stuck_lock(checked, monkeypatch, sleeps, claim):
    async def acquire(self, key, lease_ms, wait_ms, try_once=Clients.acquire):
        outcome = await try_once(self, key, lease_ms, wait_ms)
        if outcome.type == "ok" or not wait_ms:
            return outcome
        await asyncio.sleep(sleeps * wait_ms / 1000)
        return Outcome("info", error=adapter_checks.GAVE_UP)

    monkeypatch.setattr(Clients, "acquire", acquire)
    waiters = [one for one in checked("ends", 0, math.inf)[0] if one.tried.startswith(("a waiter with", "a waiter,"))]
    assert [one.claim for one in waiters if one.mark is CheckStatus.WRONG] == [claim]


def test_a_lock_that_could_not_be_acquired_is_neither_renewed_nor_checked(checked, monkeypatch):
    acquire, asked = Clients.acquire, []

    async def until_the_session_ends(self, *arguments):
        return Outcome("info", error="raised Gone") if len(self.until) > 2 else await acquire(self, *arguments)

    async def ask(*arguments):
        asked.append(arguments)
        return Outcome("ok")

    monkeypatch.setattr(Clients, "acquire", until_the_session_ends)
    answers, _ = checked("ends", 0, math.inf, lost=ask, renew=ask)
    assert ([one.mark for one in answers if "renew" in one.tried], asked) == ([CheckStatus.UNKNOWN], [])
