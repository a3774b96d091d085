"""Which calls count as chances, and what the count decides. Client 1 holds `a` through n1; n2 leads."""

import msgspec
import pytest

import checker
from checker import Options, Plan, Promises
from checker.chance_counts import FAILOVER, FULL_CRASH, LOST_LOCK, Count, of_exclusion
from checker.check import Engine, check_file
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.output.chance_table import ChanceTable
from fencepost.results import no_chance
from fencepost.scenario import load
from tests.checker import script
from tests.checker.claims.timed_lines import LEADER, SESSION, acquire, apart, check, elected, fault, release
from tests.checker.samples import sizes

FIXED = {"survives": SESSION["survives"]}
KILL = [LEADER, *fault("kill", "n3", 3, 4)]


def refusal(at, process=2):
    return acquire(at, process, "fail held")


KEPT = [(1, '1 acquire a lease_ms=8000 wait_ms=0 step="(keeper)"'), (1.01, "1 ok")]
CHALLENGES = {
    "refused": (acquire(1, 1) + refusal(5), 1),
    "polled": (acquire(1, 1) + refusal(5) + refusal(6) + refusal(7), 1),
    "kept waiting": (acquire(1, 1) + acquire(2, 2, took=5, wait_s=9) + release(6.9, 1), 1),
    "waiting only during the fault": (acquire(1, 1) + acquire(2, 2, took=2.2, wait_s=9) + release(4.1, 1), 0),
    "slow, without a wait": (acquire(1, 1) + acquire(5, 2, took=2) + release(6.9, 1), 0),
    "blocked by a lock that never refuses": (KEPT + acquire(5, 2, took=2) + release(6.9, 1), 1),
    "slow, at a lock that can refuse": (KEPT + refusal(2) + acquire(5, 2, took=2) + release(6.9, 1), 0),
    "refused before the fault": (acquire(1, 1) + refusal(2), 0),
    "granted after the fault began": (acquire(3.5, 1) + refusal(5), 0),
    "refused after the lease": (acquire(1, 1) + refusal(10), 0),
    "refused after the release": (acquire(1, 1) + release(4.5, 1) + refusal(5), 0),
    "an error": (acquire(1, 1) + acquire(5, 2, "info timeout"), 0),
    "its own holder": (acquire(1, 1) + refusal(5, 1), 0),
}


@pytest.mark.parametrize(("lines", "chances"), CHALLENGES.values(), ids=CHALLENGES)
def test_a_lock_counts_once_if_it_was_held_across_the_fault_and_challenged(lines, chances):
    assert of_exclusion(check("mutual-exclusion", KILL + lines, 3, **FIXED).chances, "kill") == Count(chances)


@pytest.mark.parametrize(("step", "asked_s", "chances"), [("(keeper)", 5.2, 1), ("(keeper)", 4, 0), ("other", 5.2, 0)])
def test_a_blocked_keeper_counts_right_after_a_partition(step, asked_s, chances):
    waits = [(asked_s, f'2 acquire a lease_ms=8000 wait_ms=0 step="{step}"'), (6.5, "2 ok")]
    lines = [LEADER, *KEPT, *fault("partition", "n2", 2, 5, cuts=apart("n2", "n1 n3")), *waits, *release(6.4, 1)]
    assert of_exclusion(check("mutual-exclusion", lines, 3, **FIXED).chances, "partition") == Count(chances)


@pytest.mark.parametrize(("holders", "chances"), [([1], 0), ([1, 3], 1)])
def test_a_semaphore_counts_only_without_a_free_permit(holders, chances):
    lines = KILL + [line for process in holders for line in acquire(process / 2, process)] + refusal(5)
    assert of_exclusion(check("permits", lines, 3, permits=2, **FIXED).chances, "kill") == Count(chances)


@pytest.mark.parametrize(("victim", "chances"), [("client-1", 1), ("client-0", 0)])
def test_a_clients_fault_counts_for_the_next_holder_of_its_key(victim, chances):
    lines = acquire(1, 1, lease_s=2) + fault("client-kill", victim, 2, 3) + acquire(4, 3) + refusal(5)
    assert of_exclusion(check("mutual-exclusion", lines).chances, "client-kill") == Count(chances)


def test_the_table_asks_for_a_next_holder_if_a_rival_met_only_the_killed_one():
    lines = acquire(1, 1) + release(2, 1, "info killed") + fault("client-kill", "client-1", 2, 3) + refusal(2.5)
    chances = check("mutual-exclusion", lines).chances
    assert ChanceTable(chances).rows == [["client kills", "none"]]
    assert any("next holder" in note for note in no_chance.phrases(chances))


@pytest.mark.parametrize(("jump_s", "gaps"), [(1, [True]), (3, [])])
def test_a_clock_jump_before_the_acquire_leaves_only_that_of_a_holder_untested(jump_s, gaps):
    jump = fault("client-clock", "client-1", jump_s, 6, clock="wall", jump=-60 * 10**9)
    chances = check("mutual-exclusion", jump + acquire(2, 1) + refusal(4)).chances
    assert [True for note in no_chance.phrases(chances) if "current holder" in note] == gaps


@pytest.mark.parametrize(("restarted_s", "chances"), [(2.5, 0), (4, 1)])
def test_kills_are_a_full_crash_if_all_nodes_are_dead_at_once(restarted_s, chances):
    kills = fault("kill", "n2", 2, restarted_s) + fault("kill", "n1 n3", 3, 4.5)
    counts = check(
        "mutual-exclusion", [LEADER, *acquire(1, 1), *kills, *refusal(5), *release(6, 1)], 3, **FIXED
    ).chances
    assert of_exclusion(counts, FULL_CRASH).calls == chances


def test_a_failover_and_a_full_crash_need_a_challenge_of_their_own():
    lines = [LEADER, *acquire(1, 1), *fault("pause", "n2", 2, 4), *refusal(2.5), elected(3, "n3"), *release(3.5, 1)]
    chances = check("mutual-exclusion", lines + fault("kill", "n1 n2 n3", 5, 6), 3, **FIXED).chances
    assert [of_exclusion(chances, kind).calls for kind in ("pause", FAILOVER, FULL_CRASH)] == [1, 0, 0]


@pytest.mark.parametrize(("node", "asked_s", "chances"), [("n1", 6, 1), ("n3", 6, 0), ("n1", 9, 0)])
def test_a_partition_tests_the_check_of_a_holder_only_while_it_is_cut_off(node, asked_s, chances):
    asks = [(asked_s, f'1 lost a node="{node}"'), (asked_s + 1, "1 info timeout")]
    cut = fault("partition", "n1", 2, 8, cuts=apart("n1", "n2 n3"))
    results = check("told", [LEADER, *acquire(1, 1, lease_s=2), *cut, *acquire(5, 2), *asks], 3, **FIXED)
    assert results.chances["partition"][LOST_LOCK] == Count(chances)
    assert any("notices" in note for note in no_chance.phrases(results.chances)) == (not chances)


def run_with_second_holder(outage_s, lines=()):
    """Return the results of a run in which a session of 10 s loses its lock after its servers were paused."""
    end_s = 20 + outage_s
    lines = [
        *lines,
        *acquire(19, 1),
        *fault("pause", "n1 n2 n3", 20, end_s),
        *acquire(end_s + 1, 2),
        *release(end_s + 2, 2),
    ]
    lines = [(0, 'nemesis phase {"name": "main", "clients": 4, "nodes": 3}'), LEADER, *lines]
    events = script.events("".join(f"@ {at}\n{line}\n" for at, line in sorted(lines, key=lambda line: line[0])))
    promises = Promises(**SESSION, session_timeout_s=10, session="per-client")
    return checker.check(events, ["mutual-exclusion"], Options(promises=promises, plan=Plan(4)))


def test_second_holders_that_only_may_be_right_leave_a_run_incomplete():
    results = run_with_second_holder(outage_s=9)
    assert results.exit_code == 3
    assert f"{of_exclusion(results.chances).timeout_s} s" in results.below_floor[0]


def test_a_proven_expiry_passes_and_so_does_a_fault_that_had_a_chance():
    survived = acquire(1, 3) + fault("pause", "n3", 2, 2.5) + refusal(3) + release(4, 3)
    assert run_with_second_holder(outage_s=12).exit_code == 0
    assert run_with_second_holder(outage_s=9, lines=survived).exit_code == 0


@sizes(1, 8)
def test_long_histories_get_the_same_count_from_the_calls_near_their_faults(histories, tmp_path, monkeypatch):
    for module in ("chances.counting", "chances.promise_counts", "columns.near_faults"):
        monkeypatch.setattr(f"checker.{module}.RULE_CALLS", 20)
    for seed in range(histories):
        (file := tmp_path / "s.yaml").write_text(
            f"place: sim\nnodes: 3\nseed: {seed}\ntime_limit: 8s\n"
            f"workload: {{kind: mutex, clients: 6, keys: {1 + seed % 4},"
            f" rate: 60/s, lease: 2s, hold: 5ms..{(600, 90)[seed % 2]}ms, wait: {seed // 4}s, overrun: 2%}}\nnemesis:\n"
            "- {fault: kill, target: one, at: 1s, every: 3s, for: 500ms}\n"
            "- {fault: client-pause, target: holder, at: 2s, every: 3s, for: 500ms}\n"
        )
        (path := tmp_path / "h.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(simulate(load(file)).events))
        options = Options(plan=Plan(6), tokens_span_keys=seed % 3 == 0)
        whole = checker.check(checker.read(path), options=options).chances
        with monkeypatch.context() as patched:
            patched.setattr("checker.chances.counting.FIRST_CALLS", 20)
            assert checker.check(checker.read(path), options=options).chances == whole
            patched.setattr(checker.History, "of", None)  # the other engine must not take over
            assert check_file(path, options=options, engine=Engine.COLUMNS).chances == whole
        assert of_exclusion(whole).chances
