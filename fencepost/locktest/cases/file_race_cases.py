"""Test cases in which one client's call comes between two file operations of another's.

A file lock sends no requests that a proxy could hold. So one call makes its changes slowly, and in each round the other
call starts one change later.
"""

from __future__ import annotations

from collections.abc import Iterator

from fencepost.locktest.cases import requirements
from fencepost.locktest.cases.case_scenario import KEY, RIVAL, VICTIM, WITNESS, Case, Script
from fencepost.locktest.cases.contention_cases import CONTENTION, LEASE_S, connect
from fencepost.locktest.lock_under_test import LockUnderTest

#: The delay before each change, and how many changes of a call are tried.
DELAY_MS, CHANGES = 100, 5


def cases(subject: LockUnderTest) -> Iterator[Case]:
    if subject.networked or subject.blocks or "slow_files" not in subject.adapter.usages():
        return
    yield _handover(subject)
    if subject.promises.lease == "ends" and subject.promises.permits == 1:
        yield _takeover(subject, "release")
        if subject.can("renew"):
            yield _takeover(subject, "renew")


def _handover(subject: LockUnderTest) -> Case:
    script = Script(subject, LEASE_S)
    connect(script, (RIVAL, WITNESS))
    pairs = []
    for slow in ("acquire", "release"):
        for number in range(CHANGES):
            script.acquire(grant := f"slow-{slow}-{number}", VICTIM)
            pairs.append(_race(script, grant, KEY, "release", slow, number))
            script.refill()
    script.require(requirements.overlapped(pairs))
    return script.case("contend-handover", CONTENTION, "a client acquires while the holder releases", event=CONTENTION)


def _takeover(subject: LockUnderTest, do: str) -> Case:
    script = Script(subject)
    connect(script, (RIVAL, WITNESS))
    keys = [f"k{number + 1}" for number in range(CHANGES)]  # one for each round, so that they all expire together
    for key in keys:
        script.acquire(f"expired-{key}", VICTIM, key=key)
    script.await_expiry()
    script.probe("later", RIVAL, key=f"k{CHANGES + 1}")  # the rounds count their delays from this step
    pairs = [_race(script, f"expired-{key}", key, do, do, number) for number, key in enumerate(keys)]
    script.require(requirements.granted(pairs[0][1], "the first competing client"))
    title = f"a client acquires during the {'renewal' if do == 'renew' else do} of an expired lock"
    return script.case(f"contend-late-{do}", CONTENTION, title, event=CONTENTION)


def _race(script: Script, grant: str, key: str, do: str, slow: str, number: int) -> tuple[str, str]:
    """Add a round in which the holder of `grant` makes the call `do` while another client acquires; return their ids.

    The call `slow` is delayed, and the other starts once that has made `number` changes. Then a third client asks.
    """
    ids = f"{do}-{grant}", f"after-{grant}"
    for place in script.in_parallel(2):
        call = (do, "acquire")[place]
        script.sleep(0 if call == slow else (number + 0.5) * DELAY_MS / 1000)
        if call == do:
            script.use(do, grant, slow_files_ms=DELAY_MS * (call == slow))
        else:
            script.acquire(ids[1], RIVAL, key=key, slow_files_ms=DELAY_MS * (call == slow))
    script.probe(f"witness-{grant}", WITNESS, key=key)
    script.release_all([ids[1], *([grant] if do == "renew" else [])])
    return ids
