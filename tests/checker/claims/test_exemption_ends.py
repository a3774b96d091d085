"""Each exemption, just inside and just outside its cause, its scope and its end. n2 leads; client N uses node nN."""

import json

import msgspec
import pytest

import checker
from checker import Engine, Options, Promises, verifier
from checker.certificates.write import certify
from checker.faults.client_contact import CUT_OFF, NO_QUORUM
from checker.faults.known_limits import FAILOVER, RESTART_POLICY, SERVER_CLOCK
from checker.faults.threats import OTHER_CLOCK
from checker.promises import EVERYTHING
from checker.verifier.mutual_exclusion import verify
from tests.checker.claims.timed_lines import (
    LEADER,
    RAISES,
    USED,
    acquire,
    apart,
    attempts,
    elected,
    events,
    fault,
    jump,
    outcome,
    release,
)


def check(claim, lines, options=None, **promises):
    options = Options(promises=Promises(**{"survives": EVERYTHING, **promises}), **{"nodes": 3, **(options or {})})
    return checker.check(events(lines), [claim], options)


def is_violated(*arguments, **promises):
    return bool(check(*arguments, **promises).violated)


PAUSES = [line for at in range(5, 120, 2) for line in fault("pause", "n3", at, at + 0.5)]
#: The faults that a call of 120 s meets, and whether it outlasts their exemption.
OPEN_CALLS = {
    "a short pause of a follower": (fault("pause", "n3", 5, 5.5), True),
    "a pause before the call": (fault("pause", "n1", 3, 5.5), True),
    "a long pause of a follower": (fault("pause", "n3", 5, 124), True),
    "many pauses of a follower": (PAUSES, True),
    "a slight shift of a follower": (jump("n3", 0.1, 5, 124), True),
    "a kill of the leader": (fault("kill", "n2", 5, 9), True),
    "a lost reply": (fault("drop-reply", "client-1", 5, 5.1), True),
    "a long pause of its own node": (fault("pause", "n1", 5, 100), False),
    "a long pause of the leader": (fault("pause", "n2", 5, 100), False),
    "a partition, and TCP's backoff": (fault("partition", "n1", 5, 55, cuts=apart("n1", "n2 n3")), False),
}


@pytest.mark.parametrize(("faults", "outlasts"), OPEN_CALLS.values(), ids=OPEN_CALLS)
def test_a_fault_explains_an_open_call_only_until_its_client_can_have_recovered(faults, outlasts):
    late = [LEADER, *USED, *faults, *acquire(4.9, 1, "fail held", took=120, wait_s=1)]
    waiting = [LEADER, *USED, *faults, *acquire(4.9, 1, "fail timeout", took=120, wait_s=120)]
    blocking = late + attempts(10, 120, "fail held", process=2)
    for claim, lines in (("timely", late), ("available", waiting), ("available", blocking)):
        assert is_violated(claim, lines) is outlasts
    assert not is_violated("timely", late, {"recovery_s_max": 130})
    assert not is_violated("available", waiting, {"recovery_s_max": 130})


#: The faults during which client 1 fails from 6 s to 60 s, the promises, and whether it had to be served.
OUTAGES = {
    "a follower is down": ([LEADER, *fault("kill", "n3", 5, 61)], {}, True),
    "a follower is isolated": ([LEADER, *fault("partition", "n3", 5, 61, cuts=apart("n3", "n1 n2"))], {}, True),
    "a follower's disk is stalled": ([LEADER, *fault("disk-stall", "n3", 5, 61)], {}, True),
    "clients cannot reach a follower": ([LEADER, *fault("client-partition", "n3", 5, 61)], {}, True),
    "clients cannot reach the leader": ([LEADER, *fault("client-partition", "n2", 5, 61)], {}, False),
    "a follower keeps pausing": ([LEADER, *PAUSES], {}, True),
    "the leader was replaced": ([LEADER, *fault("kill", "n2", 5, 61), elected(9, "n3")], {}, True),
    "a clock that leases ignore": ([LEADER, *jump("n2", 60, 5, 61)], {"clock": "monotonic"}, True),
    "a clock that leases follow": ([LEADER, *jump("n2", 60, 5, 61)], {"clock": "wall"}, False),
    "the leader was replaced late": ([LEADER, *fault("kill", "n2", 5, 61), elected(45, "n3")], {}, False),
    "a failover may be under way": (fault("kill", "n3", 5, 61), {}, False),
    "it is not promised": ([LEADER, *fault("kill", "n3", 5, 61)], {"survives": ("restart",)}, False),
    "its own node is down": ([LEADER, *fault("kill", "n1", 5, 61)], {}, False),
    "a majority is down": ([LEADER, *fault("kill", "n3", 5, 61), *fault("pause", "n2", 5.5, 61.5)], {}, False),
    "a one-way cut": ([LEADER, *fault("partition", "n3", 5, 61, cuts=[["n1", "n3"], ["n2", "n3"]])], {}, False),
}


@pytest.mark.parametrize("answer", [RAISES, "fail held"])
@pytest.mark.parametrize(("faults", "promises", "must_serve"), OUTAGES.values(), ids=OUTAGES)
def test_a_fault_that_the_lock_promises_to_survive_explains_one_recovery(faults, promises, must_serve, answer):
    assert is_violated("available", USED + faults + attempts(6, 60, answer), **promises) is must_serve
    assert not is_violated("available", USED + faults + attempts(6, 30, answer), **promises)
    held = acquire(3, 4, lease_s=100)
    assert not is_violated("available", USED + held + faults + attempts(6, 60, answer), **promises)


@pytest.mark.parametrize(("connects_to", "violated"), [("assigned", True), ("any", False)])
def test_served_clients_do_not_hide_one_whose_healthy_node_fails_it(connects_to, violated):
    served = [line for at in range(6, 60) for line in acquire(at + 0.2, 2) + release(at + 0.4, 2)]
    lines = [LEADER, *fault("kill", "n3", 5, 61), *served, *attempts(6, 60, RAISES)]
    assert is_violated("available", lines, connects_to=connects_to) is violated


@pytest.mark.parametrize(("held_s", "violated"), [(0.5, True), (3, False)])
def test_releases_within_their_leases_must_work_without_a_minority(held_s, violated):
    turns = [line for at in range(6, 58, 4) for line in acquire(at, 1, lease_s=2) + release(at + held_s, 1, RAISES)]
    assert is_violated("available", [LEADER, *USED, *fault("kill", "n3", 5, 61), *turns]) is violated


@pytest.mark.parametrize(("refused_until", "violated"), [(50, False), (150, True)])
def test_a_new_leader_must_end_an_inherited_lease_before_the_old_one_returns(refused_until, violated):
    lines = [LEADER, *acquire(4, 3), *fault("kill", "n2", 5, 200), elected(9, "n3")]
    assert is_violated("available", lines + attempts(6, refused_until, "fail held")) is violated


@pytest.mark.parametrize("clock", ["wall", None])
@pytest.mark.parametrize("failing", ["acquire", "refusal", "release"])
@pytest.mark.parametrize(
    ("node", "seconds", "violated"),
    [("n3", 0.1, True), ("n3", -0.1, True), ("n3", 60, False), ("n2", 0.1, False), ("n1", 0.1, False)],
)
def test_a_slight_shift_of_an_unused_follower_explains_one_recovery(node, seconds, violated, failing, clock):
    def failures(end):
        if failing == "release":
            return [line for at in range(6, end, 4) for line in acquire(at, 1, lease_s=2) + release(at + 1, 1, RAISES)]
        return attempts(6, end, RAISES if failing == "acquire" else "fail held")

    lines = [LEADER, *USED, *acquire(3, 4, lease_s=2), *jump(node, seconds, 5, 101)]
    assert is_violated("available", lines + failures(100), clock=clock) is violated
    assert not is_violated("available", lines + failures(30), clock=clock)


def test_a_failover_that_no_probe_sees_does_not_take_for_ever():
    assert is_violated("available", USED + fault("kill", "n3", 5, 200) + attempts(6, 190, RAISES))


@pytest.mark.parametrize("claim", ["available", "progress"])
@pytest.mark.parametrize(("down", "violated"), [("n3", True), ("n1", True), ("n2 n3", False)])
def test_independent_servers_need_no_failover(claim, down, violated):
    lines = USED + fault("kill", down, 5, 21) + attempts(6, 20, RAISES)
    assert is_violated(claim, lines, {"fails_over": False}, survives=("restart", "minority")) is violated
    assert not is_violated(claim, lines, {"fails_over": False}, survives=("restart",))


#: A jump around two grants at 5 s and 10 s, with leases of 60 s.
JUMPS = {
    "far enough": (("n2", 56, 7, 20), SERVER_CLOCK),
    "not far enough": (("n2", 50, 7, 20), "invalid"),
    "backward": (("n2", -3600, 7, 20), "invalid"),
    "backward, and put right": (("n2", -3600, 1, 7), SERVER_CLOCK),
    "backward where it was granted": (("n1", -3600, 1, 20), SERVER_CLOCK),
    "backward everywhere": (("n1 n2 n3", -3600, 1, 20), "invalid"),
    "backward on a bystander": (("n3", -3600, 1, 20), "invalid"),
    "forward on a bystander": (("n3", 3600, 7, 20), OTHER_CLOCK),
}


@pytest.mark.parametrize("breaks", [False, True])
@pytest.mark.parametrize(("shift", "expected"), JUMPS.values(), ids=JUMPS)
def test_a_clock_jump_excuses_only_an_overlap_that_it_can_produce(shift, expected, breaks):
    lines = [LEADER, *jump(*shift, breaks=breaks), *acquire(5, 1, lease_s=60), *acquire(10, 2, lease_s=60)]
    assert outcome(check("mutual-exclusion", lines, clock="wall")) == expected


@pytest.mark.parametrize(("seconds", "expected"), [(20, SERVER_CLOCK), (5, "invalid"), (-3600, "invalid")])
def test_a_clock_jump_must_use_up_the_margin_of_a_renewed_lease(seconds, expected):
    lines = jump("n1", seconds, 7, 20) + acquire(5, 1, lease_s=60) + acquire(10, 2, lease_s=60)
    assert outcome(check("mutual-exclusion", lines, {"nodes": 1}, clock="wall", lease="renewed")) == expected


@pytest.mark.parametrize(("seconds", "violated"), [(-100, False), (-5, True)])
def test_a_clock_jump_stretches_a_wait_by_at_most_its_size(seconds, violated):
    lines = [LEADER, *jump("n2", seconds, 6, 8), *acquire(5, 1, "fail timeout", took=100, wait_s=3)]
    assert is_violated("timely", lines, clock="wall") is violated


@pytest.mark.parametrize(
    ("seconds", "detail", "expected"),
    [(5, {"clock": "lease"}, "invalid"), (56, {"clock": "lease"}, "unknown"), (56, {"declared_by": "redis"}, "valid")],
)
def test_both_engines_and_the_verifier_weigh_a_jump_alike(seconds, detail, expected, tmp_path):
    def history(seconds):
        grants = acquire(5, 1, "ok 1", lease_s=60) + acquire(10, 2, "ok 2", lease_s=60)
        path = tmp_path / f"{seconds}.jsonl"
        path.write_bytes(
            msgspec.json.Encoder().encode_lines(events(jump("n2", seconds, 7, 20, breaks=True, **detail) + grants))
        )
        return path

    path, options = history(seconds), Options(promises=Promises(tokens="per-key", survives=EVERYTHING))
    for engine in (Engine.PYTHON, Engine.COLUMNS):
        results = checker.check_file(path, ["mutual-exclusion"], options, engine)
        assert results.verdict == expected
    certificate = certify(path, results, options)
    assert bool(certificate.proofs) is (expected == "invalid")
    for proof in certificate.proofs.values():
        verify(checker.read(path), certificate.promises, proof)
        with pytest.raises(verifier.Rejected):
            verify(checker.read(history(56)), certificate.promises, proof)


@pytest.mark.parametrize(("at", "expected"), [(9, FAILOVER), (100, "invalid"), (199.5, FAILOVER)])
def test_a_dead_leader_loses_grants_only_as_it_leaves_and_returns(at, expected):
    lines = [LEADER, *fault("kill", "n2", 10, 200), elected(12, "n3"), *acquire(at, 1), *acquire(at + 4, 3)]
    assert outcome(check("mutual-exclusion", lines, survives=("restart", "minority"))) == expected


SERVED_AGAIN = acquire(10, 1) + release(11, 1)
EXCEPTIONS = {
    "within the recovery bound": ("pause", SERVED_AGAIN + attempts(20, 30, RAISES), False),
    "long after a short pause": ("pause", SERVED_AGAIN + attempts(50, 51, RAISES), True),
    "two stale connections": ("kill", SERVED_AGAIN + attempts(50, 52, RAISES), False),
    "more than stale connections": ("kill", SERVED_AGAIN + attempts(50, 53, RAISES), True),
    "a programming error": ("kill", SERVED_AGAIN + attempts(50, 51, "info raised KeyError: 'a'"), True),
    "a matter of recovery": ("kill", attempts(50, 60, RAISES), False),
    "an old grant": ("pause", SERVED_AGAIN + acquire(12, 1, lease_s=99) + release(50, 1, RAISES), False),
    "a new grant": ("pause", SERVED_AGAIN + acquire(49, 1, lease_s=99) + release(50, 1, RAISES), True),
}


@pytest.mark.parametrize(("kind", "lines", "violated"), EXCEPTIONS.values(), ids=EXCEPTIONS)
def test_a_fault_explains_exceptions_until_their_caller_has_recovered(kind, lines, violated):
    assert is_violated("errors", USED + fault(kind, "n1", 5, 5.5) + lines) is violated


@pytest.mark.parametrize(
    ("kind", "client", "violated"), [("client-kill", 1, False), ("client-kill", 3, True), ("client-pause", 3, True)]
)
def test_an_idle_client_explains_exceptions_only_on_its_keys(kind, client, violated):
    assert is_violated("errors", USED + fault(kind, f"client-{client}", 5, 9) + acquire(7, 2, RAISES)) is violated


@pytest.mark.parametrize(("node", "confirmed_at", "violated"), [("n1", 20, False), ("n1", 50, True), ("n3", 20, True)])
def test_a_fault_explains_a_cautious_answer_until_the_grant_is_confirmed(node, confirmed_at, violated):
    answers = [(confirmed_at, "1 lost a\n1 fail held"), (60, "1 lost a\n1 ok")]
    lines = [LEADER, *acquire(1, 1, lease_s=99), *fault("pause", node, 5, 6), *answers]
    assert is_violated("answers", lines) is violated


def other_grant(at, process=1):
    return [(at, f"{process} acquire b lease_ms=99000 wait_ms=0"), (at + 0.01, f"{process} ok")]


LEADER_DOWN = fault("kill", "n2", 5, 20)
#: What precedes the answer "not-held" at 10 s, how long that takes, the promises, and whether it is a violation.
DENIALS = {
    "served during the outage": (LEADER_DOWN + other_grant(9), 0.01, {}, True),
    "served just after it": (fault("kill", "n1", 5, 9) + other_grant(9.5), 0.01, {}, True),
    "a relay": (fault("kill", "n3", 2, 6) + LEADER_DOWN + other_grant(9), 0.01, {}, True),
    "a partition": (fault("partition", "n2", 5, 20, cuts=apart("n2", "n1 n3")) + other_grant(9), 0.01, {}, True),
    "a client that finds the leader": ([LEADER, *LEADER_DOWN, *other_grant(9)], 0.01, {"connects_to": "any"}, True),
    "served only before it": (LEADER_DOWN + other_grant(4), 0.01, {}, False),
    "another client served": (LEADER_DOWN + other_grant(9, process=3), 0.01, {}, False),
    "time for a retry": (LEADER_DOWN + other_grant(9), 0.2, {}, False),
    "a node has returned since": (fault("kill", "n2", 5, 9.5) + other_grant(9), 0.01, {}, False),
    "a one-way cut": (fault("partition", "n2", 5, 20, cuts=[["n2", "n1"]]) + other_grant(9), 0.01, {}, False),
    "a clock jump": (LEADER_DOWN + jump("n1", 200, 6, 7) + other_grant(9), 0.01, {"clock": "wall"}, False),
    "servers that may be independent": (LEADER_DOWN + other_grant(9), 0.01, {"connects_to": "any"}, False),
    "clients that need no one server": (LEADER_DOWN + other_grant(8, process=2) + other_grant(9), 0.01, {}, False),
    "no promise of a failover": (LEADER_DOWN + other_grant(9), 0.01, {"survives": ("minority",)}, False),
    "a session": (LEADER_DOWN + other_grant(9), 0.01, {"lease": "session"}, False),
}


@pytest.mark.parametrize("call", ["release a", "renew a lease_ms=99000"])
@pytest.mark.parametrize(("lines", "took", "promises", "violated"), DENIALS.values(), ids=DENIALS)
def test_an_outage_explains_a_denial_until_its_client_is_served_again(call, lines, took, promises, violated):
    denied = [*acquire(1, 1, lease_s=99), (10, f"1 {call}"), (10 + took, "1 fail not-held")]
    assert is_violated("answers", lines + denied, **promises) is violated


@pytest.mark.parametrize(
    ("kind", "target", "overtaken_at", "violated"),
    [
        ("pause", "n2", 20, False),
        ("pause", "n2", 50, True),
        ("client-pause", "client-1", 20, False),
        ("client-pause", "client-3", 20, True),
    ],
)
def test_a_fault_costs_only_its_own_waiters_their_place(kind, target, overtaken_at, violated):
    lines = acquire(1, 1, "ok 3", took=60, wait_s=99) + fault(kind, target, 5, 6) + acquire(overtaken_at, 2, "ok 2")
    assert is_violated("order", lines, tokens="per-key", fair=True) is violated


@pytest.mark.parametrize(
    ("kind", "target", "at", "expected"),
    [("pause", "n2", 30, RESTART_POLICY), ("pause", "n2", 40, "invalid"), ("client-pause", "client-1", 7, "invalid")],
)
def test_a_clean_exit_needs_a_recent_fault_of_a_server(kind, target, at, expected):
    exited = at, f"nemesis exit {json.dumps({'node': 'n1', 'clean': True, 'restarted': True})}"
    assert outcome(check("crashes", [*fault(kind, target, 5, 6), exited])) == expected


@pytest.mark.parametrize("answer", ["ok", "fail held"])
def test_no_limit_applies_to_the_check_alone(answer):
    lines = acquire(1, 1, answer, took=10) + fault("hold-reply", "client-1", 1.1, 10.9) + acquire(10, 2)
    assert outcome(check("mutual-exclusion", lines, lease="renewed")) == (CUT_OFF if answer == "ok" else "valid")
    assert is_violated("alone", lines, lease="renewed") is (answer == "ok")
    assert not is_violated("alone", lines, lease="renewed", permits=2)


def test_a_holder_relies_on_an_expired_lease_only_if_it_releases_later():
    lines = acquire(1, 1) + acquire(10, 2)
    assert (is_violated("alone", lines), is_violated("alone", lines + release(11, 1, "fail not-held"))) == (False, True)


@pytest.mark.parametrize(
    ("paused", "peers", "has_quorum"), [("0 3 4", True, False), ("3 4", True, True), ("0 3 4", False, True)]
)
def test_clients_that_are_the_cluster_can_lose_their_quorum(paused, peers, has_quorum):
    faults = [
        line
        for client in paused.split()
        for line in fault("client-pause", f"client-{client}", 5 + int(client) / 10, 15 + int(client) / 10, peers=peers)
    ]
    assert is_violated("available", USED + faults + attempts(6, 14, "fail held")) is has_quorum
    lost = check("mutual-exclusion", faults + acquire(1, 1) + acquire(17, 2), lease="renewed")
    assert outcome(lost) == ("invalid" if has_quorum else NO_QUORUM)
    # This client was running, and could see how late its grant was.
    assert is_violated("mutual-exclusion", faults + acquire(6, 1, took=10) + acquire(17, 2), lease="renewed")


@pytest.mark.parametrize(("answer", "healed_s"), [(RAISES, 5.5), ("fail held", 100)])
@pytest.mark.parametrize(("until_s", "violated"), [(30, False), (60, True)])
def test_an_outage_counts_although_no_key_is_asked_for_twice(answer, healed_s, until_s, violated):
    lines = [*USED, LEADER, *fault("pause", "n3", 5, healed_s)]
    for at in range(6, until_s):
        process = 1 + 5 * at
        lines.append((at, f'{process} acquire k{at} lease_ms=3000 node="n1"\n{process} {answer}'))
    assert is_violated("available", lines) is violated


@pytest.mark.parametrize(("timeouts", "violated"), [(20, False), (40, True)])
def test_both_engines_judge_renewals_that_keep_timing_out(timeouts, violated, tmp_path):
    lines = [*acquire(1, 1, "ok 1", lease_s=99), (50, 'nemesis ready {"seconds": 0}')]
    for turn in range(timeouts):
        lines.append((2 + turn, f"{1 + 5 * turn} renew a 1\n{1 + 5 * turn} info timeout"))
    path = tmp_path / "history.jsonl"
    path.write_bytes(msgspec.json.Encoder().encode_lines(events(lines)))
    for engine in (Engine.PYTHON, Engine.COLUMNS):
        assert bool(checker.check_file(path, ["recovery"], Options(), engine).violated) is violated
