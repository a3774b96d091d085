"""Semaphores, and locks with readers and writers: how many had one at once, and whom a writer met."""

import random

import pytest

import checker
from checker import Options, Promises
from checker.lock.sharing_policies import ALONE, Permits, ReadersAndWriters
from checker.lock.token_order_exclusion import NEVER, Hold
from checker.lock.tokenless_exclusion import in_any_order
from tests.checker import script
from tests.checker.at_once import permits, possible, readers_and_writers

#: Each with the yardstick's word for the same, and how many grants are compared at a time.
ROOMS = {
    "nobody else": (ALONE, permits(1), (2, 4)),
    "two": (Permits(2), permits(2), (3, 5)),
    "three": (Permits(3), permits(3), (4, 5)),
    "readers": (ReadersAndWriters(), readers_and_writers, (2, 4)),
}
EVENTS = 12


def holds_of(rng, count):
    """Grants of a lock whose events are a nanosecond or none apart, and all moments that there are."""
    times = [0]
    for _ in range(EVENTS - 1):
        times.append(times[-1] + rng.choice([0, 1, 1, 2]))
    ends = rng.sample(range(EVENTS), 2 * count)
    lengths = rng.choice([(1, 2, 3, 5, 9), (5, 9, 14)])
    holds = []
    for asked, shown in zip(ends[::2], ends[1::2], strict=True):
        asked, shown = sorted((asked, shown))
        released = rng.choice([shown, *range(shown, EVENTS)])
        given_up = NEVER if released == shown else (times[released], released)
        leases = [((times[asked], asked), rng.choice(lengths))] if rng.random() < 0.8 else []
        if leases and rng.random() < 0.2:
            renewed = rng.randrange(shown, EVENTS)
            leases.append(((times[renewed], renewed), rng.choice([1, 3])))
        moments = (times[asked], asked), (times[shown], shown), given_up
        holds.append(Hold(*moments, tuple(leases), 0, 0, shared=rng.random() < 0.6))
    after = [(time, -1) for time in range(times[-1] + max(lengths) + 1)]
    return holds, sorted({*after, *((time, place) for place, time in enumerate(times))})


def compare(name, histories):
    """How often the yardstick said yes, and how often no."""
    room, allowed, counts = ROOMS[name]
    rng = random.Random(name)
    answers = {True: 0, False: 0}
    for _ in range(histories):
        holds, moments = holds_of(rng, rng.randint(*counts))
        right = possible(holds, allowed, moments)
        assert (in_any_order(holds, room) == []) is right, holds
        answers[right] += 1
    return answers


@pytest.mark.parametrize("name", ROOMS)
def test_it_decides_as_who_tries_every_moment(name):
    """A sample. Both answers have to come often, or it would compare nothing."""
    answers = compare(name, 60)
    assert min(answers.values()) >= 3, answers


#: Three clients have it at once, 1 ms after each other, with leases of 2 s.
THREE = "1 acquire a\n1 ok\n2 acquire a\n2 ok\n3 acquire a\n3 ok\n"


def judged(text, claim, **promises):
    events = script.events(text)
    return checker.check(events, [claim], Options(promises=Promises(**promises))).claims[claim]


def test_a_semaphore_has_so_many_permits():
    assert judged(THREE, "permits", permits=3).verdict == "valid"
    found = judged(THREE, "permits", permits=2)
    assert found.verdict == "invalid"
    assert cited(found) == [2, 1, 3]
    assert judged(THREE + "@ 2.01\n4 acquire a\n4 ok", "permits", permits=3).verdict == "valid"
    released = THREE.replace("3 acquire", "1 release a\n1 ok\n3 acquire")
    assert judged(released, "permits", permits=2).verdict == "valid"


def test_readers_share_a_lock_and_writers_have_it_alone():
    reading = THREE.replace("acquire a", "acquire a shared=true")
    assert judged(reading, "read-write", shared=True).verdict == "valid"
    writes = judged(reading + "4 acquire a\n4 ok", "read-write", shared=True)
    assert cited(writes) == [3, 4]
    written = judged("4 acquire a\n4 ok\n" + reading, "read-write", shared=True)
    assert cited(written) == [4, 1]


def cited(result):
    assert (result.verdict, result.findings[0].data["kind"]) == ("invalid", "overlap")
    return [one.process for one in result.findings[0].operations]


def test_claims_about_one_holder_are_not_promised_by_a_lock_that_several_may_have():
    for claim in ("mutual-exclusion", "told", "linearizable", "read-write"):
        assert judged(THREE, claim, permits=3).verdict == "not promised", claim
    assert judged(THREE, "permits").verdict == "not promised"


def test_a_permit_that_nobody_has_can_be_had():
    """A client that asks alone, while one of two permits is taken."""
    refused = "1 acquire a lease_ms=60000\n1 ok\n@ 20\n2 acquire a wait_ms=0\n2 fail held\n@ 40\n3 acquire a\n3 ok"
    found = judged(refused, "available", permits=2)
    assert found.findings[0].message.startswith("key 'a': one of its 2 permits was free")
    assert judged(refused, "available").verdict == "valid"
    taken = "4 acquire a lease_ms=60000\n4 ok\n" + refused
    assert judged(taken, "available", permits=2).verdict == "valid"


@pytest.mark.parametrize(("between", "verdict"), [("", "invalid"), ("@ 10\n5 acquire a\n5 ok\n", "valid")])
def test_refusals_add_up_only_while_nobody_gets_a_permit(between, verdict):
    """Twice two clients get in each other's way, and a permit is left all the time."""
    meeting = "1 acquire a wait_ms=0\n2 acquire a wait_ms=0\n1 fail held\n2 fail held\n"
    assert judged(f"{meeting}{between}@ 20\n{meeting}", "available", permits=3).verdict == verdict


def test_who_waits_in_vain_beside_a_free_permit_counts_though_others_are_served():
    passed_over = "1 acquire a wait_ms=9000\n@ 2\n2 acquire a\n2 ok\n@ 9\n1 fail timeout"
    assert judged(passed_over, "available", permits=3).verdict == "invalid"
