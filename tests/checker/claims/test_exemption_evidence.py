"""An exemption lasts only as long as its evidence, and names its rule and its fault."""

import pytest

from checker.faults.rules import Rule
from tests.checker.claims.timed_lines import (
    LEADER,
    RENEWED,
    SESSION,
    acquire,
    check,
    elected,
    fault,
    final,
    jump,
    outcome,
    release,
)

TIMED = {**SESSION, "session_timeout_s": 60, "on_disconnect": "keeps"}


@pytest.mark.parametrize(
    ("promises", "lasts_s"),
    [
        (RENEWED, 60),
        ({**TIMED, "session": "per-lock"}, 60),
        ({**TIMED, "session": "per-connection"}, 30),
        ({**TIMED, "session": "per-client"}, 16),
        ({**RENEWED, "session": "per-client"}, 16),
    ],
)
@pytest.mark.parametrize("faults", [fault("kill", "n1", 2, 18), fault("client-pause", "client-1", 2, 18)])
def test_no_grant_expires_before_its_acquire_plus_its_timeout(promises, lasts_s, faults):
    def verdict(rival_s):
        lines = [LEADER, *acquire(1, 1, lease_s=60), *faults, *acquire(rival_s, 2, lease_s=60)]
        return check("mutual-exclusion", lines, 3, **promises).verdict

    assert (verdict(lasts_s + 0.5), verdict(lasts_s + 1.5)) == ("invalid", "valid")


@pytest.mark.parametrize(
    ("promises", "faults", "rival_s", "rule"),
    [
        ({"survives": ()}, fault("kill", "n1", 3, 4), 7, Rule.UNPROMISED),
        (SESSION, fault("client-disconnect", "client-1", 3, 4), 7, Rule.CLOSED),
        (RENEWED, fault("client-pause", "client-1", 3, 13), 12, Rule.LOST_CONTACT),
        (RENEWED, fault("client-pause", "client-1", 3, 13), 200, Rule.SURE_LOSS),
        ({"clock": "wall"}, jump("n1", 60, 3, 9), 7, Rule.WALL_CLOCK),
    ],
)
def test_an_exempt_overlap_names_its_rule_and_its_fault(promises, faults, rival_s, rule):
    results = check("mutual-exclusion", acquire(2, 1) + faults + acquire(rival_s, 2), **promises)
    (stored,) = results.to_dict()["claims"]["mutual-exclusion"]["excused"]
    kind = faults[0][1].split()[1]
    assert (stored["rule"], stored["fault"].split()[0]) == (rule, kind)


BLIP = fault("client-disconnect", "client-1", 3, 3.5)
SLOW_BOOT = [*fault("kill", "n2", 3, 3.5), elected(5, "n3"), (11, 'nemesis answers-again {"node": "n2", "ms": 8000}')]
BRIEF_SESSION = {**SESSION, "session_timeout_s": 10}
#: A waiter's faults, the promises, and whether it must have woken by 30 s for a release at 7 s.
WAITERS = {
    "a reset": (BLIP, BRIEF_SESSION, True),
    "a reset, with a long lease": (BLIP, {"survives": SESSION["survives"]}, True),
    "a lost reply": (fault("drop-reply", "client-1", 3, 3.1), BRIEF_SESSION, True),
    "a killed leader": ([*fault("kill", "n2", 3, 3.5), elected(5, "n3")], BRIEF_SESSION, True),
    "a leader that boots slowly": (SLOW_BOOT, {**BRIEF_SESSION, "expiry_factor": 1.5}, True),
    "its old session may still queue": (BLIP, {**SESSION, "session_timeout_s": 40}, False),
    "a long disconnection": (fault("client-disconnect", "client-1", 3, 13), BRIEF_SESSION, False),
    "a silent disconnection": (fault("client-disconnect", "client-1", 3, 3.5, mode="silent"), BRIEF_SESSION, True),
    "a power cut": (fault("power-cut", "n1", 3, 3.5), BRIEF_SESSION, False),
    "nothing shows that a node served": (fault("kill", "n1 n2 n3", 8, 8.5), BRIEF_SESSION, False),
}


@pytest.mark.parametrize(("faults", "promises", "must_wake"), WAITERS.values(), ids=WAITERS)
def test_a_fault_delays_a_waiter_only_until_it_can_have_recovered(faults, promises, must_wake):
    waiting = acquire(2, 1, "fail timeout", lease_s=60, took=28, wait_s=28)
    lines = [LEADER, *acquire(1, 2, lease_s=60), *waiting, *faults, *release(7, 2)]
    result = check("available", lines, 3, **promises).claims["available"]
    exempt = [] if must_wake else [Rule.RECONNECTING]
    assert (result.verdict == "invalid", [one.rule for one in result.exempt_outages]) == (must_wake, exempt)


def exited(at_s):
    return [(at_s, 'nemesis exit {"node": "n1", "says": "n1 exited with code 1", "restarted": true}')]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (exited(13), "failing disk"),
        (fault("kill", "n1", 10.5, 11) + exited(13), "failing disk"),
        (fault("power-cut", "n1", 11.9, 12.5) + exited(13), "invalid"),
        (exited(11) + exited(14), "invalid"),
    ],
    ids=["its own", "started during the stall", "started after the stall", "started after it gave up"],
)
def test_only_a_process_that_met_a_failing_disk_may_exit_because_of_it(lines, expected):
    assert outcome(check("crashes", fault("disk-stall", "n1", 10, 12) + lines)) == expected


@pytest.mark.parametrize(
    ("renewal", "promises", "verdict"),
    [
        ("1 ok", {}, "valid"),
        ("1 info timeout", {}, "valid"),
        (None, RENEWED, "valid"),
        (None, {}, "invalid"),
    ],
)
def test_a_lease_that_was_renewed_is_no_ghost(renewal, promises, verdict):
    lines = [*acquire(1, 1, lease_s=2), *final(3), *acquire(4, 2, "fail timeout", took=5, wait_s=5)]
    lines += [(2, "1 renew a lease_ms=1200000"), (2.1, renewal)] if renewal else []
    lines += [(10, "2 acquire b"), (10.1, "2 ok")]
    assert check("ghosts", lines, **promises).verdict == verdict
