"""Which faults exempt an overlap, what ends a hold, and when a lock counts as recovered."""

import pytest

import checker
from checker import Options, PromiseError, Promises
from checker.check import Engine
from checker.faults.client_contact import CUT_OFF, NO_QUORUM, SERVER_OUT
from checker.promises import EVERYTHING
from tests.checker import script
from tests.checker.claims.timed_lines import LEADER, RENEWED, SESSION, acquire, check, fault, final, outcome, release
from tests.checker.proofs import write

OWN_LINK = [["client-1", "n1"]]
OVERLAPS = {
    "1 ms between servers": ({}, 3, fault("delay", "n2 n3", 1, 9, cuts=[["n2", "n3"]], delay="1ms"), 3, "invalid"),
    "100 ms to the holder": (SESSION, 1, fault("delay", "n1", 1, 9, cuts=OWN_LINK, delay=[1, 100]), 7, "invalid"),
    "3 s to the holder": (SESSION, 1, fault("delay", "n1", 1, 9, cuts=OWN_LINK, delay=[1, 3000]), 7, CUT_OFF),
    "follower paused long ago": (SESSION, 3, [LEADER, *fault("pause", "n3", 3, 3.5)], 200, "invalid"),
    "follower killed": (RENEWED, 3, [LEADER, *fault("kill", "n3", 3, 9)], 11, "invalid"),
    "follower of a session": (SESSION, 3, [LEADER, *fault("pause", "n3", 3, 9)], 8, "other-server"),
    "minority not promised": ({}, 3, [LEADER, *fault("kill", "n3", 3, 9)], 8, "loss of a server"),
    "leader paused": (RENEWED, 3, [LEADER, *fault("pause", "n2", 3, 9)], 11, NO_QUORUM),
    "leader paused, young grant": (RENEWED, 3, [LEADER, *fault("pause", "n2", 3, 9)], 9.5, "invalid"),
    "quorum by two faults": (RENEWED, 5, [*fault("pause", "n3", 3, 9), *fault("kill", "n4 n5", 3, 9)], 11, NO_QUORUM),
    "quorum lost later": (RENEWED, 5, fault("pause", "n3", 3, 30) + fault("kill", "n4 n5", 20, 25), 11, "invalid"),
    "all out later": (RENEWED, 3, fault("pause", "n3", 3, 30) + fault("kill", "n1 n2 n3", 20, 25), 11, "invalid"),
    "short restart": ({"lease": "renewed", "survives": ()}, 1, fault("kill", "n1", 3, 4), 7, "server restart"),
    "short restart, promised": (RENEWED, 1, fault("kill", "n1", 3, 4), 11, "invalid"),
    "restart before the grant": ({"survives": ()}, 1, fault("kill", "n1", 0.5, 1), 7, "invalid"),
    "short pause": (SESSION, 1, fault("client-pause", "client-1", 3, 3.5), 7, "invalid"),
    "undeclared timeout": (SESSION, 1, fault("client-pause", "client-1", 3, 4.5), 7, "session-timeout"),
    "short timeout": ({**SESSION, "session_timeout_s": 1}, 1, fault("client-pause", "client-1", 3, 4.5), 7, CUT_OFF),
    "long timeout": ({**SESSION, "session_timeout_s": 60}, 1, fault("client-pause", "client-1", 3, 9), 9, "invalid"),
    "lost too early in a pause": (RENEWED, 1, fault("client-pause", "client-1", 3, 30), 4, "invalid"),
    "other client paused": (RENEWED, 1, fault("client-pause", "client-3", 3, 30), 20, "invalid"),
    "sure loss, seen late": (RENEWED, 1, fault("client-pause", "client-1", 3, 13), 200, CUT_OFF),
    "possible loss, seen late": (RENEWED, 1, fault("client-pause", "client-1", 3, 6), 200, "late-loss"),
    "survived": (RENEWED, 1, fault("client-pause", "client-1", 3, 13) + acquire(99, 3, "fail held"), 200, "invalid"),
    "dropped reply, session": (SESSION, 1, fault("drop-reply", "client-1", 3, 3.1), 7, "closed connection"),
    "dropped reply, renewed": (RENEWED, 1, fault("drop-reply", "client-1", 3, 3.1), 11, "invalid"),
    "starved": (RENEWED, 1, [(7, 'nemesis busy {"ms": 4000}')], 11, "cpu-starvation"),
    "briefly starved": (RENEWED, 1, [(7, 'nemesis busy {"ms": 1000}')], 11, "invalid"),
}


@pytest.mark.parametrize(("promises", "nodes", "faults", "second_s", "expected"), OVERLAPS.values(), ids=OVERLAPS)
def test_a_fault_exempts_only_what_it_could_have_caused(promises, nodes, faults, second_s, expected):
    assert (
        outcome(check("mutual-exclusion", acquire(2, 1) + faults + acquire(second_s, 2), nodes, **promises)) == expected
    )


@pytest.mark.parametrize(("paused_until", "expected"), [(13, "invalid"), (18, CUT_OFF)])
def test_a_fault_during_the_wait_does_not_exempt_the_grant(paused_until, expected):
    lines = acquire(3, 1, took=15.1, wait_s=25) + fault("client-pause", "client-1", 5, paused_until) + acquire(20, 2)
    assert outcome(check("mutual-exclusion", lines, **SESSION)) == expected


def test_a_busy_second_during_the_successors_wait_does_not_hide_a_false_answer():
    lines = acquire(0, 1) + acquire(4, 2, took=10.3, wait_s=22) + fault("partition", "n1", 5, 34, cuts=OWN_LINK)
    lines += [(4.9, 'nemesis busy {"ms": 1026}'), (30, "1 lost a\n1 fail held")]
    assert outcome(check("told", lines, 2, lease="renewed")) == "invalid"


@pytest.mark.parametrize("engine", [Engine.PYTHON, Engine.COLUMNS])
@pytest.mark.parametrize("tokens", [("", ""), ("1", "2")])
@pytest.mark.parametrize(("answer", "violated"), [("fail held", ("told",)), ("ok", ())])
def test_a_false_answer_is_found_without_declared_promises(tmp_path, engine, tokens, answer, violated):
    lines = acquire(0, 1, f"ok {tokens[0]}") + acquire(14, 2, f"ok {tokens[1]}")
    lines += [(30, f"1 lost a {tokens[0]}\n1 {answer}")]
    path = write(tmp_path / "h.jsonl", script.events("".join(f"@ {at}\n{line}\n" for at, line in lines)))
    assert checker.check_file(path, engine=engine).violated == violated


def test_an_exempted_excess_of_permits_is_reported():
    lines = acquire(1, 1) + acquire(2, 2) + fault("pause", "n1", 2.5, 9) + acquire(10, 3)
    results = check("permits", lines, lease="session", permits=2)
    assert outcome(results) == SERVER_OUT
    assert SERVER_OUT in results.warnings[0]


@pytest.mark.parametrize(
    "said", [{"session_timeout_s": 4}, *({**SESSION, "session_timeout_s": one} for one in (0, "4s", True))]
)
def test_a_bad_session_timeout_is_rejected(said):
    with pytest.raises(PromiseError, match="session_timeout_s"):
        Promises.of(said)


@pytest.mark.parametrize("lease", ["ends", "session"])
@pytest.mark.parametrize("token", ["", "7"])
@pytest.mark.parametrize(
    "between",
    [
        "1 acquire a\n1 ok T\n1 release a T\n1 ok",
        "1 acquire a\n1 ok T\n1 acquire a\n1 ok T\n1 release a T\n1 ok\n1 release a T\n1 ok",
        "1 acquire a\n1 fail held",
        "1 acquire a\n1 info gave up",
        "5 release a T\n5 fail not-held",
        "5 release a T thread=1\n5 info raised RuntimeError: not the owner",
    ],
)
def test_a_hold_lasts_until_its_own_release(between, token, lease, tmp_path):
    options = Options(promises=Promises("per-key" if token else "none", lease, EVERYTHING))
    held, released, rival = (
        f"1 acquire a\n1 ok T\n{between}\n",
        "1 release a T\n1 ok\n",
        f"2 acquire a\n2 ok {token and 8}\n",
    )
    for text, verdict in ((held + rival + released, "invalid"), (held + released + rival, "valid")):
        path = write(tmp_path / f"{verdict}.jsonl", script.events(text.replace(" T", f" {token}")))
        for engine in (Engine.PYTHON, Engine.COLUMNS):
            assert checker.check_file(path, ["mutual-exclusion"], options, engine).verdict == verdict


@pytest.mark.parametrize(("abandons", "verdict"), [(False, "invalid"), (True, "valid")])
def test_an_outer_grant_that_is_never_released_lasts_unless_the_workload_abandons_locks(abandons, verdict):
    events = script.events("1 acquire a\n1 ok\n1 acquire a\n1 ok\n1 release a\n1 ok\n2 acquire a\n2 ok")
    assert checker.check(events, ["mutual-exclusion"], Options(outlive=abandons)).verdict == verdict


RAISED = "info raised BrokenPipeError"
USED = acquire(0.1, 1) + release(0.2, 1)
RESTART = fault("kill", "n1", 1, 2)


def attempts(times, answer, client=2, **more):
    step = 4 * answer.startswith("info")
    return [line for number, at in enumerate(times) for line in acquire(at, client + step * number, answer, **more)]


LIVENESS = {
    "never recovers": ({}, RESTART + attempts((10, 40, 70, 100), RAISED), "invalid"),
    "one client never recovers": ({}, attempts((10, 40, 70), RAISED) + acquire(50, 1) + release(51, 1), "invalid"),
    "recovers in time": ({}, RESTART + attempts((5, 6, 7), RAISED) + acquire(9, 14), "valid"),
    "ends while raising": ({}, RESTART + attempts((5, 6, 7), RAISED), "unrecovered"),
    "hangs after a restart": ({}, RESTART + acquire(1.5, 2, "info abandoned", took=7), "hung"),
    "hangs during a pause": ({}, fault("pause", "n1", 1, 8) + acquire(1.5, 2, "info abandoned", took=7), "valid"),
    "hangs behind a holder": (SESSION, acquire(1, 1) + acquire(1.5, 2, "info abandoned", took=7), "valid"),
    "release hangs": ({}, [*acquire(1, 1), (2, "1 release a"), (9, "1 info no answer within 7 s")], "invalid"),
    "refuses by raising": (SESSION, acquire(3, 1) + attempts((10, 40, 70), RAISED), "valid"),
    "errors do not add up": (
        {},
        RESTART + attempts((1.1, 1.2, 1.3, 1.4), RAISED, lease_s=30) + acquire(100, 1, "fail held"),
        "invalid",
    ),
    "an error may hold a lease": ({}, acquire(1, 2, RAISED, lease_s=30) + acquire(20, 1, "fail held"), "valid"),
    "orphan that never expires": ({"lease": "never"}, acquire(1, 2, RAISED) + acquire(20, 1, "fail held"), "invalid"),
    "release frees nothing": ({}, attempts((0.5, 0.6, 0.7), "fail held"), "invalid"),
    "asynchronous release": ({}, attempts((0.25, 0.3, 0.35), "fail held"), "valid"),
    "lease restarts": (
        {},
        acquire(1, 1, lease_s=20) + fault("kill", "n1", 12, 14) + acquire(27, 2, "fail held"),
        "valid",
    ),
    "lease restarts once": (
        {},
        acquire(1, 1, lease_s=20) + fault("kill", "n1", 12, 14) + acquire(40, 2, "fail held"),
        "invalid",
    ),
    "lease restarts with the leader": (
        {},
        [
            LEADER,
            (12, 'nemesis leader {"node": "n1", "term": 2}'),
            *acquire(1, 1, lease_s=20),
            *acquire(27, 2, "fail held"),
        ],
        "valid",
    ),
    "dead holder, no expiry": (
        {"lease": "never"},
        acquire(1, 1) + release(2, 1, "info killed") + final(3) + attempts((4, 9), "fail held"),
        "a leftover grant",
    ),
    "a release raises without a fault, no expiry": (
        {"lease": "never"},
        acquire(1, 1) + release(2, 1, RAISED) + final(3) + attempts((4, 9), "fail held"),
        "invalid",
    ),
    "releases keep raising": (
        {},
        [line for n in range(3) for line in acquire(1 + 20 * n, 1 + 4 * n) + release(2 + 20 * n, 1 + 4 * n, RAISED)],
        "invalid",
    ),
}


@pytest.mark.parametrize(("promises", "lines", "expected"), LIVENESS.values(), ids=LIVENESS)
def test_a_lock_must_become_usable_again(promises, lines, expected):
    assert outcome(check("available", USED + lines, **promises)) == expected


@pytest.mark.parametrize(
    ("answer", "expected"), [("ok", "valid"), ("fail timeout", "invalid"), (RAISED, "unrecovered")]
)
def test_recovery_needs_more_than_ready_servers(answer, expected):
    assert outcome(check("recovery", USED + RESTART + final(5) + acquire(6, 2, answer, took=9, wait_s=9))) == expected


@pytest.mark.parametrize(("restart_s", "verdict"), [(1, "valid"), (60, "invalid")])
def test_replacing_a_process_is_no_failure_of_its_library(restart_s, verdict):
    unsent = [line for share in (0, 0.5, 1) for line in acquire(80 + share * restart_s, 5, "fail not-connected")]
    lines = acquire(1, 1) + release(2, 1) + acquire(3, 1, "info no answer within 8 s", took=8) + unsent
    lines += fault("pause", "n1", 3, 12)
    assert outcome(check("available", lines + acquire(150, 5))) == verdict


@pytest.mark.parametrize(("healed", "verdict"), [(20, "valid"), (2, "invalid")])
def test_a_waiter_cannot_withdraw_while_its_messages_are_held(healed, verdict):
    lines = acquire(1, 1, "info gave up", took=3, wait_s=3) + fault("hold-reply", "client-1", 1.5, healed)
    lines += [line for at in range(6, 18) for line in acquire(at, 2, "fail held")] + acquire(30, 2)
    assert outcome(check("available", lines, **SESSION)) == verdict
