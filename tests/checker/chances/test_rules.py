"""Which calls test each promise of a lock. Client 1 gets `a` at 1 s, with a lease of 8 s."""

import pytest

from checker import Promises
from checker.chance_counts import ANY, ONE_HOLDER, Count, FaultCounts, total
from checker.chances import promise_counts
from checker.chances.key_calls import KeyCalls
from checker.chances.second_holders import SecondHolders
from checker.promise_list import Promise, of_promises, rules_of, survivals_of
from checker.promises import EVERYTHING
from fencepost.results import no_chance
from tests.checker.claims.timed_lines import LEADER, acquire, apart, check, elected, fault, release


def refusal(at, process=3):
    return acquire(at, process, "fail held")


def renew(at, process=1, answer="ok"):
    return [(at, f"{process} renew a lease_ms=8000"), (at + 0.01, f"{process} {answer}")]


def counts(lines, nodes=1, claim="mutual-exclusion", **promises):
    return of_promises(check(claim, lines, nodes, **promises).chances)


HELD = acquire(1, 1)
TAKEN_OVER = HELD + acquire(10, 2)
RELEASED = HELD + release(2, 1)
UNTIMED = [(1, "1 acquire a lease_ms=null"), (1.1, "1 ok")]
LATE = "fail not-held"
#: For each rule, a history with one chance, and then those that just miss it.
RULES = {
    Promise.EXCLUSION: [HELD + refusal(2), HELD, HELD + refusal(10)],
    Promise.LEASE_LASTS: [
        HELD + refusal(8),
        HELD + refusal(7),
        HELD + refusal(9.5),
        HELD + renew(5) + refusal(8),
        UNTIMED + refusal(8),
    ],
    Promise.RENEWAL: [
        HELD + renew(5) + refusal(12),
        HELD + renew(5) + refusal(10),
        [*UNTIMED, (5, "1 renew a lease_ms=null"), (5.1, "1 ok"), *refusal(12)],
        HELD + renew(1.5) + refusal(8.5),
        HELD + renew(5, answer="info timeout") + refusal(12),
    ],
    Promise.EXPIRY: [TAKEN_OVER, HELD + acquire(20, 2), RELEASED + acquire(10, 2), HELD + acquire(10, 1)],
    Promise.RELEASE: [
        RELEASED + acquire(3, 2),
        RELEASED + acquire(10, 2),
        RELEASED + acquire(3, 1),
        HELD + release(2, 1, "info timeout") + acquire(3, 2),
        HELD + acquire(3, 2) + release(4, 1),
    ],
    Promise.WAITING: [
        RELEASED + acquire(1.5, 2, took=1, wait_s=5),
        RELEASED + acquire(1.5, 2, took=1),
        RELEASED + acquire(3, 2, took=1, wait_s=5),
    ],
    Promise.LATE_RELEASE: [
        TAKEN_OVER + release(11, 1, LATE) + refusal(12),
        TAKEN_OVER + refusal(10.5) + release(11, 1, LATE),
        TAKEN_OVER + release(9.5, 1, LATE) + refusal(12),
        TAKEN_OVER + release(11, 1, "info timeout") + refusal(12),
        TAKEN_OVER + release(10.5, 2) + release(11, 1, LATE) + acquire(11.5, 2) + refusal(12),
    ],
    Promise.LATE_RENEWAL: [TAKEN_OVER + renew(11, 1, LATE) + refusal(12), TAKEN_OVER + renew(11, 1, LATE)],
    Promise.LOSS_NOTICED: [TAKEN_OVER + renew(11, 1, LATE), TAKEN_OVER + renew(9.5, 1, LATE), HELD + renew(2)],
    Promise.OLD_EXPIRY: [
        RELEASED + acquire(5, 2) + refusal(10),
        RELEASED + acquire(5, 2) + refusal(8),
        RELEASED + acquire(9.5, 2) + refusal(10),
        HELD + release(2, 1, "info timeout") + acquire(5, 2) + refusal(10),
    ],
}


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.key)
def test_a_rule_has_a_chance_only_where_breaking_it_would_show(rule):
    assert [counts(lines)[rule] for lines in RULES[rule]] == [1] + [0] * (len(RULES[rule]) - 1)


@pytest.mark.parametrize(
    "rule", [Promise.EXCLUSION, Promise.LEASE_LASTS, Promise.RENEWAL, Promise.LATE_RELEASE, Promise.OLD_EXPIRY]
)
def test_the_wrong_answer_to_a_chance_is_reported(rule):
    lines = RULES[rule][0]
    assert not check("mutual-exclusion", lines).violated
    assert check("mutual-exclusion", [(at, line.replace("3 fail held", "3 ok")) for at, line in lines]).violated
    assert counts(lines, claim="available")[rule] == 0


@pytest.mark.parametrize(
    ("rule", "lines", "chances"),
    [
        (Promise.RENEWAL, HELD + renew(5) + renew(11, answer="fail no-leader") + refusal(12), 1),
        (Promise.RELEASE, UNTIMED + release(2, 1) + acquire(30, 2), 1),
        (Promise.LATE_RELEASE, TAKEN_OVER + release(11, 1) + refusal(12), 1),
        (Promise.LATE_RELEASE, TAKEN_OVER + renew(11, 1, LATE) + refusal(12), 0),
    ],
)
def test_variants_of_a_chance(rule, lines, chances):
    assert counts(lines)[rule] == chances


@pytest.mark.parametrize("faults", [[], fault("pause", "n1", 3, 4)])
def test_tokens_and_releases_need_no_check_of_exclusion(faults):
    lines = [*acquire(1, 1, "ok 1"), (2, "1 release a 1"), (2.1, "1 ok"), *faults, *acquire(5, 2, "ok 2")]
    found = counts(lines, claim="fencing", tokens="per-key")
    assert found[Promise.TOKENS] == found[Promise.RELEASE] == 1


def test_the_death_of_a_holder_is_no_release():
    assert counts(TAKEN_OVER + release(2, 1, "info killed"))[Promise.EXPIRY] == 1


def test_an_uncontended_lock_needs_no_index_of_its_holds(monkeypatch):
    monkeypatch.setattr(KeyCalls, "holders", None)
    monkeypatch.setattr(SecondHolders, "kept_out", None)
    assert counts(RELEASED + acquire(3, 2))[Promise.RELEASE] == 1


def test_a_waiter_tests_the_length_of_a_lease():
    assert counts(HELD + acquire(2, 2, took=7.5, wait_s=10))[Promise.LEASE_LASTS] == 1


def test_a_lock_that_a_fault_may_have_ended_tests_no_rule():
    lines = HELD + fault("kill", "n1", 3, 4) + refusal(8)
    assert [counts(lines, survives=events)[Promise.LEASE_LASTS] for events in (("restart",), ())] == [1, 0]


@pytest.mark.parametrize(
    ("promises", "term_s"), [({"lease": "renewed"}, 8), ({"lease": "session", "session_timeout_s": 20}, 20)]
)
def test_a_lock_that_is_kept_alive_must_outlast_its_term(promises, term_s):
    assert [counts(HELD + refusal(at), **promises)[Promise.STAYS_HELD] for at in (term_s, term_s + 2)] == [0, 1]
    assert counts(HELD + fault("client-kill", "client-1", 40, 41) + acquire(70, 2), **promises)[Promise.EXPIRY] == 1


def test_a_spare_permit_or_a_second_reader_shows_no_release():
    assert counts(RELEASED + acquire(3, 2), claim="permits", permits=2)[Promise.RELEASE] == 0
    assert counts(RELEASED + acquire(3, 2) + acquire(4, 3), claim="permits", permits=2)[Promise.RELEASE] == 1
    for readers, chances in (("acquire", 0), ("1 acquire", 1), ("2 acquire", 1)):
        lines = [(at, line + " shared=true" * (readers in line)) for at, line in RELEASED + acquire(3, 2)]
        assert counts(lines, claim="read-write", shared=True)[Promise.RELEASE] == chances


def split(node="n2", others="n1 n3", kind="partition"):
    return fault(kind, node, 3, 9, cuts=apart(node, others))


DENIED = acquire(5, 2, "info timeout")
MINORITIES = {
    "both sides are asked": ([LEADER, *split(), *acquire(4, 1), *DENIED], 1),
    "with a new leader": ([LEADER, *split(), elected(3.5, "n1"), *acquire(4, 1), *DENIED], 1),
    "granted through the minority": ([LEADER, *split(), *acquire(4, 2), *DENIED], 0),
    "redirected": ([LEADER, *split(), *acquire(4, 1), *acquire(5, 2, took=2), *release(6, 1)], 0),
    "only a release": ([LEADER, *acquire(0.1, 2, lease_s=1), *split(), *acquire(4, 1), *release(5, 2, LATE)], 0),
    "without a leader": ([*split(), *acquire(4, 1), *DENIED], 1),
    "a follower": ([LEADER, *split("n3", "n1 n2"), *acquire(4, 1), *acquire(5, 3, "info timeout")], 0),
    "a lock that it knew of": ([LEADER, *split(), *HELD, *DENIED], 0),
    "a lock that was released": ([LEADER, *split(), *acquire(4, 1), *release(4.5, 1), *DENIED], 0),
    "before the grant": ([LEADER, *split(), *acquire(6, 1), *DENIED], 0),
    "asked before the cut": ([LEADER, *split(), *acquire(4, 1), *acquire(2, 2, "info timeout", took=3)], 0),
    "it has a quorum": ([LEADER, *split(others="n1"), *acquire(4, 1), *DENIED], 0),
    "slow links": ([LEADER, *split(kind="delay"), *acquire(4, 1), *DENIED], 0),
    "only the majority is asked": ([LEADER, *split(), *acquire(4, 1), *refusal(5)], 0),
}


@pytest.mark.parametrize(("lines", "chances"), MINORITIES.values(), ids=MINORITIES)
def test_a_minority_is_tested_by_a_lock_that_the_majority_has_granted(lines, chances):
    assert counts(lines, 3, survives=EVERYTHING)[Promise.MINORITY] == chances


def test_a_fault_has_the_chances_of_its_row():
    found = counts([LEADER, *HELD, *fault("kill", "n3", 3, 4), *refusal(5)], 3, survives=EVERYTHING)
    assert {promise for promise, count in found.items() if count and promise.row} == {Promise.KILLS}


def test_a_waiter_at_the_end_of_the_examined_calls_is_no_chance(monkeypatch):
    monkeypatch.setattr(promise_counts, "RULE_CALLS", 2)
    assert counts(HELD + acquire(2, 2, took=7.5, wait_s=10))[Promise.LEASE_LASTS] == 0


def listed(nodes=3, renews=True, checks=False, has_leader=True, **changed):
    promises = Promises(**{"tokens": "per-key", "survives": EVERYTHING, "clock": "monotonic", **changed})
    rules = rules_of(promises, nodes=nodes, renews=renews, checks=checks)
    return {promise.key for promise in (*rules, *survivals_of(promises, nodes=nodes, has_leader=has_leader))}


FIXED = "lease-lasts stays-held renewal old-expiry"
FORMER = "late-release late-renewal loss-noticed"
REPLICATED = "minority partitions pauses clean-restarts"


@pytest.mark.parametrize(
    ("change", "differences"),
    [
        ({"renews": False}, "renewal late-renewal loss-noticed"),
        ({"renews": False, "checks": True}, "renewal late-renewal"),
        ({"lease": "renewed"}, FIXED),
        ({"lease": "session", "session_timeout_s": 5}, FIXED),
        ({"lease": "session"}, f"{FIXED} {FORMER}"),
        ({"lease": "never"}, f"{FIXED} {FORMER} expiry"),
        ({"tokens": "none"}, "tokens"),
        ({"clock": "wall"}, "clock-jumps"),
        ({"fsync": "deferred"}, "power-cuts"),
        ({"has_leader": False}, "failovers"),
        ({"survives": ("failover", "minority")}, "power-cuts"),
        ({"survives": ("failover", "minority"), "tokens": "none"}, "tokens full-crashes power-cuts"),
        ({"survives": ("restart",)}, f"{REPLICATED} kills failovers"),
        ({"nodes": 1}, f"{REPLICATED} failovers full-crashes"),
        ({"nodes": 0}, f"{REPLICATED} failovers full-crashes kills power-cuts clock-jumps"),
    ],
    ids=str,
)
def test_the_list_follows_from_the_adapter(change, differences):
    assert listed() ^ listed(**change) == set(differences.split())


def test_a_promise_is_untested_until_any_run_gives_it_a_chance():
    idle = {ANY: FaultCounts(promises={"renewal": 0, "power-cuts": 0})}
    tested = FaultCounts(guarantees={ONE_HOLDER: Count(1)}, promises={"renewal": 1, "power-cuts": 1})
    assert len(list(no_chance.phrases(total([idle, idle])))) == 2
    assert not list(no_chance.phrases(total([idle, {ANY: tested}])))
    assert len(list(no_chance.phrases({ANY: tested.waived([ONE_HOLDER])}))) == 2
    assert not list(no_chance.phrases({ANY: tested.waived([])}))
