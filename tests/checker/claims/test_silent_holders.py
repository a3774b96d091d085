"""A paused or disconnected client explains refusals only until its lock must have expired. Client N uses node nN."""

import pytest

import checker
from checker import Options, Promises
from checker.promises import EVERYTHING
from tests.checker.claims.timed_lines import LEADER, acquire, attempts, elected, events, fault, release

SESSION = {"lease": "session", "session_timeout_s": 4}
RENEWED, FIXED = {"lease": "renewed"}, {"lease": "ends"}
HOLDS = acquire(1, 1, lease_s=4) + release(51, 1)
PAUSED = fault("client-pause", "client-1", 2, 50)
CUT_OFF = fault("client-disconnect", "client-1", 2, 50, mode="silent")
DIES = acquire(1, 1, lease_s=4) + fault("client-kill", "client-1", 3, 50) + release(3, 1, "info killed")
WAITS = acquire(1, 1, "fail held", lease_s=4, took=50)
REFUSED = attempts(4, 20, "fail held", process=2)


def is_stuck(lines, promises=SESSION, **options):
    options = Options(promises=Promises(survives=EVERYTHING, **promises), **{"nodes": 3, **options})
    return bool(checker.check(events(lines), ["available"], options).violated)


def cut_from(nodes, kind="partition"):
    return fault(kind, nodes, 2, 50, cuts=[["client-1", node] for node in nodes.split()])


def other_lock(start, end):
    return [(start, "1 acquire b"), (end, "1 ok")]


#: What happens to client 1 while client 2 is refused from 4 s to 20 s, the promises, and whether the lock is stuck.
HOLDERS = {
    "healthy": (HOLDS, SESSION, False),
    "paused": (HOLDS + PAUSED, SESSION, True),
    "cut off": (HOLDS + CUT_OFF, SESSION, True),
    "cut off, then killed": (DIES + CUT_OFF, SESSION, True),
    "cut off and paused": (HOLDS + CUT_OFF + fault("client-pause", "client-1", 1.5, 50), SESSION, True),
    "never resumed": (HOLDS[:2] + PAUSED[:1], SESSION, True),
    "a pause that was not verified": ([*HOLDS, (2, PAUSED[0][1].replace("injected", "inject"))], SESSION, False),
    "resumed in time": (HOLDS + fault("client-pause", "client-1", 2, 8), SESSION, False),
    "another client is paused": (HOLDS + fault("client-pause", "client-3", 2, 50), SESSION, False),
    "only its clock is shifted": (HOLDS + fault("client-clock", "client-1", 2, 50), SESSION, False),
    "a renewed lease": (HOLDS + PAUSED, RENEWED, True),
    "a fixed lease": (HOLDS + PAUSED, FIXED, True),
    "an extended lease": (HOLDS + PAUSED + [(1.5, "1 renew a lease_ms=20000"), (1.6, "1 ok")], FIXED, False),
    "no expiry": (HOLDS + PAUSED, {"lease": "never"}, False),
    "a longer timeout": (HOLDS + PAUSED, SESSION | {"session_timeout_s": 15}, False),
    "a late expiry is declared": (HOLDS + PAUSED, SESSION | {"expiry_factor": 4}, False),
    "it is a server too": (HOLDS + fault("client-pause", "client-1", 2, 50, peers=True), SESSION, False),
    "cut from all servers": (HOLDS + cut_from("n1 n2 n3"), SESSION, True),
    "cut from two servers": (HOLDS + cut_from("n1 n2"), SESSION, False),
    "lossy links": (HOLDS + cut_from("n1 n2 n3", "loss"), SESSION, False),
    "served around the cut": (HOLDS + CUT_OFF + other_lock(5, 6), SESSION, False),
    "served after the cut": (HOLDS + CUT_OFF + other_lock(5, 50.5), SESSION, True),
    "a waiter's session": (WAITS + PAUSED, SESSION, True),
    "a call that no lease covers": (WAITS + PAUSED, RENEWED, False),
    "a request that the cut holds back": (acquire(3, 1, "info timeout", lease_s=4) + CUT_OFF, FIXED, True),
    "a delayed renewal": (HOLDS + PAUSED + fault("hold-request", "client-1", 1.5, 13), RENEWED, False),
    "a renewal that stays held": (HOLDS + PAUSED + fault("hold-request", "client-1", 1.5, 60), RENEWED, True),
    "a lost renewal": (HOLDS + PAUSED + fault("drop-request", "client-1", 1.5, 13), RENEWED, True),
    "a delay after its last request": (HOLDS + PAUSED + fault("hold-request", "client-1", 3, 13), RENEWED, True),
    "new leaders": ([*HOLDS, *PAUSED, LEADER, elected(8, "n3"), elected(14, "n2")], SESSION, False),
}


@pytest.mark.parametrize(("lines", "promises", "stuck"), HOLDERS.values(), ids=HOLDERS)
def test_a_silent_client_holds_nothing_beyond_its_timeout(lines, promises, stuck):
    assert is_stuck(lines + REFUSED, promises) is stuck


@pytest.mark.parametrize(("mode", "stuck"), [("reset", True), ("silent", False)])
def test_a_closed_connection_delivers_no_late_renewal(mode, stuck):
    lines = HOLDS + PAUSED + fault("client-disconnect", "client-1", 1.5, 13, mode=mode)
    assert is_stuck(lines + attempts(14, 19, "fail held", process=2), RENEWED) is stuck


@pytest.mark.parametrize(("timeout_s", "stuck"), [(30, True), (None, False)])
def test_a_session_without_a_declared_timeout_may_last_as_long_as_its_connection(timeout_s, stuck):
    lines = HOLDS + PAUSED + attempts(40, 48, "fail held", process=2)
    assert is_stuck(lines, {"lease": "session", "session_timeout_s": timeout_s}) is stuck


@pytest.mark.parametrize(("start", "stuck"), [(4, False), (9, True), (51, False)])
def test_the_lock_may_be_held_until_its_expiry_and_again_after_the_healing(start, stuck):
    assert is_stuck(HOLDS[:2] + PAUSED + attempts(start, start + 5, "fail held", process=2)) is stuck


@pytest.mark.parametrize(("granted_at", "stuck"), [(8, False), (52, True)])
def test_a_waiter_must_not_have_to_wait_for_the_silent_holder_to_release(granted_at, stuck):
    assert is_stuck(HOLDS + PAUSED + acquire(3, 2, took=granted_at - 3, wait_s=60)) is stuck


@pytest.mark.parametrize(("sent_ms", "stuck"), [(1005, True), (500, False)])
def test_a_proxy_silences_only_a_client_whose_acquire_went_through_it(sent_ms, stuck):
    trip = sent_ms * 10**6, (sent_ms + 1) * 10**6
    assert is_stuck(HOLDS + CUT_OFF + REFUSED, round_trips={1: [trip]}) is stuck


@pytest.mark.parametrize(
    ("promises", "lines", "stuck"),
    [
        (SESSION, PAUSED, True),
        (SESSION, fault("hold-request", "client-1", 2, 50), False),
        (SESSION | {"session_timeout_s": 25}, PAUSED, False),
        (RENEWED, PAUSED, False),
    ],
)
def test_a_silent_client_blocks_the_server_only_until_its_session_ends(promises, lines, stuck):
    errors = [line for at in range(3, 45, 3) for line in acquire(at, 2, "fail timeout-of-statement")]
    assert is_stuck(HOLDS + lines + errors, promises) is stuck


@pytest.mark.parametrize("holder", [DIES, HOLDS + PAUSED], ids=["killed", "paused"])
@pytest.mark.parametrize(
    ("node", "connects_to", "stuck"), [("n3", "assigned", True), ("n1", "assigned", False), ("n3", "any", False)]
)
def test_only_a_server_that_the_holder_uses_can_delay_its_last_renewal(holder, node, connects_to, stuck):
    lines = [LEADER, *holder, *fault("pause", node, 1.5, 30), *attempts(33, 44, "fail held", process=2)]
    assert is_stuck(lines, SESSION | {"session_timeout_s": 15, "connects_to": connects_to}) is stuck


@pytest.mark.parametrize(("connect", "stuck"), [("accepted", True), ("fails", False)])
def test_a_request_arrives_late_if_its_connection_had_to_back_off(connect, stuck):
    cut = fault("client-disconnect", "client-1", 2, 22, mode="silent", connect=connect)
    lines = cut + acquire(3, 1, "info timeout", lease_s=4) + attempts(30, 40, "fail held", process=2)
    assert is_stuck(lines, FIXED) is stuck
