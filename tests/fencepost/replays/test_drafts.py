"""What the first draft keeps of a history, and that every candidate is a valid story which a correct service passes."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

import checker
from checker.timeline import Timeline
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.lockd_tools.kill_matrix import scenarios_for
from fencepost.campaigns.locktest.clusters.cases import cluster_of
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.replays.reduction import reducer, stored
from fencepost.campaigns.replays.reduction.drafts import drafts
from fencepost.campaigns.replays.reduction.retelling import retold
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.scenario import load, override
from fencepost.scenario.brief import dump_brief
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script
from tests.checker.claims.timed_lines import apart


@pytest.fixture
def base(tmp_path):
    text = "{place: sim, nodes: 3, workload: {steps: [{client: 0, do: acquire}]}, checks: [mutual-exclusion]}"
    (tmp_path / "base.yaml").write_text(text)
    return load(tmp_path / "base.yaml")


def call(at, process, what, answer="ok"):
    return [(at, f"{process} {what}"), (at + 0.01, f"{process} {answer}")]


def turns(at, process, count):
    return [line for turn in range(count) for line in call(at + turn / 50, process, f"acquire other{at}-{turn}")]


def leader(at, node):
    return [(at, f"nemesis leader {json.dumps({'node': node, 'term': int(at) + 1})}")]


def fault(kind, node, start, end, cuts=None):
    others = " ".join(sorted({"n1", "n2", "n3"} - {node}))
    detail = {"cuts": cuts or apart(node, others)} if kind == "partition" else {}
    value = {"fault": f"f{start}", "targets": [node], "detail": detail, "evidence": "seen"}
    actions = (start, "inject"), (start + 0.05, "injected"), (end, "heal"), (end + 0.05, "healed")
    return [(at, f"nemesis {kind} {json.dumps({**value, 'action': action})}") for at, action in actions]


def drafted(base, *parts, claim="mutual-exclusion", cites=("acquire", "inspect")):
    """Return the drafts of a violation that `cites` such calls, unless they were refused, on the keys `a` and `b`."""
    lines = [(0, 'nemesis phase {"name": "main", "clients": 4}'), *(line for part in parts for line in part)]
    text = "".join(f"@ {at}\n{line}\n" for at, line in sorted(lines, key=lambda line: line[0]))
    history = checker.History.of(script.events(text))
    cited = [
        SimpleNamespace(index=call.index, f=call.f, type=call.outcome, completed_s=call.last_time / 1e9)
        for call in history.operations
        if call.key in "ab" and call.f in cites and call.outcome != "fail"
    ]
    return drafts(SimpleNamespace(claim=claim, operations=cited, data={}), Cluster(history, None), base, {})


def first_story(base, *parts, **finding):
    first, *_ = drafted(base, *parts, **finding).values()
    return override(retold(first, base, 1, releases=True))


def renewed_in_a_cut(cuts=None):
    return (
        call(1, 1, "acquire a lease_ms=3000", "ok 1"),
        *(call(at, 1, "renew a 1 lease_ms=3000") for at in range(2, 9)),
        *(call(at + 0.5, 2, "acquire a lease_ms=3000", "fail held") for at in range(5, 8)),
        call(8.5, 2, "acquire a lease_ms=3000", "ok 2"),
        fault("partition", "n1", 2.5, 10, cuts),
    )


FAILOVER = leader(0, "n1") + leader(4, "n2")
CHAIN = (
    leader(0, "n1"),
    fault("pause", "n2", 0.1, 0.5),
    call(1, 1, "acquire a lease_ms=60000", "ok 1"),
    fault("partition", "n3", 2, 5.2),
    turns(3, 1, 30),
    fault("kill", "n1", 5, 9.2),
    leader(8, "n2"),
    turns(7, 2, 2),
    fault("partition", "n2", 9, 20),
    call(9.1, 2, "acquire unanswered", "info"),
    leader(11, "n3"),
    call(12, 3, "acquire a lease_ms=60000", "ok 2"),
    fault("pause", "n1", 13, 14),
)


def test_a_holder_renews_through_the_cut_until_its_rival_is_granted(base):
    story = first_story(base, FAILOVER, *renewed_in_a_cut())
    _, renewals, rival = story.workload.steps
    assert (renewals.do, renewals.after, renewals.until, rival.needs) == ("renew", (), (rival.id,), ("granted",))
    assert rival.retry_ns > renewals.retry_ns > 8 * 10**9
    assert story.nemesis[0].until == (rival.id,)


def test_a_rival_that_was_refused_at_first_keeps_asking(base):
    asks = call(5, 2, "acquire a lease_ms=60000", "fail held") + call(9, 2, "acquire a lease_ms=60000", "ok 2")
    story = first_story(
        base, FAILOVER, call(1, 1, "acquire a lease_ms=60000", "ok 1"), fault("kill", "n1", 2, 10), asks
    )
    run = simulate(story)
    refusals_s = [event.time / 1e9 for event in run.events if event.error == "held"]
    assert (run.results.exit_code, refusals_s[-1] - refusals_s[0] > 7) == (0, True)


def test_chained_faults_keep_their_order_their_overlap_and_the_writes_between_them(base):
    run = simulate(first_story(base, *CHAIN))
    lag, kill, cut = Timeline.of(run.events).faults
    assert [lag.kind, kill.kind, cut.kind] == ["partition", "kill", "partition"]
    assert kill.start < lag.healing < cut.start < kill.healing
    grants = [event.index for event in run.events if (event.f, event.type) == ("acquire", "ok")]
    assert sum(lag.start < grant < kill.start for grant in grants) == 30
    assert sum(lag.healing < grant < cut.start for grant in grants) == 2
    assert run.results.exit_code == 0


def test_a_call_that_fails_after_healing_is_in_use_before_the_faults(base):
    final = [(30, 'nemesis phase {"name": "final"}'), *call(31, 1, "acquire a", "ok 1")]
    parts = leader(0, "n1"), fault("kill", "n2", 1, 2), final, *(call(at, 1, "lost a 1", "info") for at in (32, 60))
    story = first_story(base, *parts, claim="available", cites=["lost"])
    _, checks, enough, release, *afterwards = story.workload.steps
    assert [step.do for step in afterwards] == ["acquire", "lost", "release"]
    assert (checks.do, checks.until, story.nemesis[0].after) == ("lost", (enough.id,), (release.id,))
    assert checks.retry_ns > enough.at_ns > 10 * 10**9
    first, *_ = drafted(base, *parts, claim="available").values()
    assert reducer.usual_rounds(first) == reducer.Story(first, []).rounds == 1, "another round may repair the damage"


def test_a_call_that_hangs_under_a_fault_is_repeated_for_as_long_after_the_faults_that_led_there(base):
    faults = fault("kill", "n2", 1, 3), fault("partition", "n1", 2, 100)
    first = call(10, 2, "acquire a", "ok 1") + call(11, 2, "lost a 1", "info")
    last = call(50, 3, "acquire b", "ok 2") + call(51, 3, "lost b 2", "info")
    story = first_story(base, FAILOVER, *faults, first, last, claim="available", cites=["lost"])
    kill, cut = story.nemesis
    *_, take, checks, enough, _ = story.workload.steps
    assert (kill.until, cut.until, checks.until) == ((cut.id,), (enough.id,), (enough.id,))
    assert min(dict(take.value)["lease_ms"] * 10**6, checks.retry_ns, enough.at_ns) > 40 * 10**9


def test_after_a_restart_of_all_nodes_the_old_leader_may_win_again(base):
    kill = [(at, line.replace('["n1"]', '["n1", "n2", "n3"]')) for at, line in fault("kill", "n1", 2, 3)]
    grants = call(1, 1, "acquire a lease_ms=60000", "ok 1") + call(6, 2, "acquire a lease_ms=60000", "ok 2")
    story = first_story(base, FAILOVER, grants, kill)
    assert list(story.roles.values()).count("leader") == 1


def candidates(found):
    simpler = (outline for draft in found.values() for *_, outline in reducer.simplifications(draft))
    return dict.fromkeys([*found.values(), *simpler])


WITH_CLIENTS = [*apart("client-1", "n2 n3"), *apart("n1", "n2 n3 client-2 client-3")]
HISTORIES = {
    "renewals": (FAILOVER, *renewed_in_a_cut()),
    "cut-off clients": (FAILOVER, *renewed_in_a_cut(WITH_CLIENTS)),
    "cut-off clients, no leader probe": renewed_in_a_cut(WITH_CLIENTS),
    "a key that is only inspected": (FAILOVER, call(1, 1, "acquire a"), call(2, 2, "inspect b", "ok null")),
    "chain": CHAIN,
}


@pytest.mark.parametrize("name", HISTORIES)
def test_every_candidate_is_valid(base, name):
    base = cluster_of(subject_of(for_test("kazoo", LockTestSpec()))) if "clients" in name else base
    for outline in candidates(drafted(base, *HISTORIES[name])):
        assert {call.node for call in outline.calls} <= {None, *outline.nodes}
        override(retold(outline, base, 1, releases=True))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["renewals", "chain"])
def test_every_scripted_candidate_passes_on_a_correct_service(base, name):
    for outline in candidates(drafted(base, *HISTORIES[name])):
        if not outline.under_load:
            story = override(retold(outline, base, 1, releases=True))
            assert simulate(story).results.exit_code == 0, dump_brief(story)


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["deaf-leader-stays", "dead-waiter-blocks", "forwarded-twice", "timers-not-armed"])
def test_every_candidate_of_a_mutant_can_be_stored_and_loaded(tmp_path, mutant):
    plan = replace(scenarios_for(mutant)[0], place="sim", mutant=mutant)
    run = next(run for seed in range(6) if (run := simulate(replace(plan, seed=seed))).violated)
    cluster = Cluster(checker.History.of(run.events), None)
    options = stored._options(SimpleNamespace(ledger=tmp_path / "none"), cluster, plan)
    for claim in run.violated:
        for outline in candidates(drafts(stored.violation(run.results, claim), cluster, plan, options)):
            (tmp_path / "story.yaml").write_text(dump_brief(retold(outline, plan, 2, releases=True)))
            assert len(load(tmp_path / "story.yaml").nemesis) == len(outline.faults)


def test_a_grant_from_the_moment_of_a_cut_is_tried_before_it_and_then_after_it(base):
    calls = call(2.02, 1, "acquire a lease_ms=60000", "ok 1") + call(5, 2, "acquire a lease_ms=60000", "ok 2")
    first, second, *_ = drafted(base, FAILOVER, fault("partition", "n1", 2, 10), calls).values()
    before, after = (retold(draft, base, 1, releases=True) for draft in (first, second))
    assert (before.workload.steps[0].needs, before.nemesis[0].after) == (("granted",), ("take",))
    assert (after.workload.steps[0].needs, after.nemesis[0].after) == ((), ())


def test_two_refusals_count_as_one_turn_of_the_other_writes(base):
    def written(*more):
        first, *_ = drafted(base, *CHAIN, *more).values()
        return sum(writes.turns for writes in first.writes)

    refusals = [call(4 + turn / 50, 2, "acquire taken", "fail held") for turn in range(20)]
    assert written(*refusals) == written() + 10


def test_a_search_s_last_move_is_tried_before_all_faults_of_the_key(base):
    moves = [(at, 'nemesis move {"move": "kill-leader"}') for at in (1.5, 4.5, 11.5)]
    first, second, *_ = drafted(base, *CHAIN, moves).values()
    assert [[int(fault.start_s) for fault in draft.faults] for draft in (first, second)] == [[5, 9], [2, 5, 9]]


def test_a_clock_stays_shifted_although_the_calls_under_it_are_quick(base):
    grants = call(1, 1, "acquire a lease_ms=60000", "ok 1"), call(5, 2, "acquire a lease_ms=60000", "ok 2")
    first, *_ = drafted(base, *grants, call(2.5, 1, "renew a 1 lease_ms=60000"), fault("clock", "n1", 2, 4)).values()
    story = retold(first, base, 1, releases=True)
    assert [step.at_ns for step in story.workload.steps if step.id in story.nemesis[0].until] == [2 * 10**9]
