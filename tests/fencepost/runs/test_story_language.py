"""Stories, performed on simulated nodes."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from checker import story
from fencepost.runs import workload_phases
from fencepost.runs.analysis import step_table
from fencepost.runs.stories.round_check import RoundCheck
from fencepost.runs.stories.seats import Seats
from fencepost.scenario import load, story_order
from nemesis import elections
from nemesis.targets import find_leader
from tests.fencepost.runs.simulated_stories import FIRST
from tests.fencepost.runs.simulated_stories import perform as perform

ROLES = "roles: {old: leader, new: leader}"
SPLIT = (
    "id: first, after: cut.started, client: 0, node: old, do: acquire, lease: 10s",
    "id: second, after: first, client: 1, node: new, do: acquire, retry: 5s, needs: answered",
)
CUT = "id: cut, fault: partition, target: old, until: second"
RIVAL = "id: rival, after: first, client: 1, do: acquire"


def values(run, f):
    return [event.value for event in run.events if event.f == f]


def hit(run, kind):
    return [value["targets"] for value in values(run, kind) if value["action"] == "injected"]


def cast(run):
    return {value["role"]: value["node"] for value in values(run, story.ROLE)}


def test_a_story_by_role_fails_whoever_is_elected_and_passes_on_the_fix(perform):
    runs = [perform(SPLIT, [CUT], ROLES, "mutant: commit-with-minority", seed=seed) for seed in range(4)]
    assert all("mutual-exclusion" in run.violated for run in runs)
    assert len({cast(run)["old"] for run in runs}) > 1
    assert perform(SPLIT, [CUT], ROLES).results.exit_code == 0


def test_a_role_keeps_its_node_in_steps_lists_and_cuts(perform):
    faults = (
        CUT,
        "id: link, fault: partition, cuts: [[old, f]], after: cut.healed, for: 1s",
        "fault: pause, target: [old, second.node, new], after: link.healed, for: 1s",
    )
    run = perform(SPLIT, faults, "roles: {old: leader, new: leader, F: follower}")
    old, new, follower = (cast(run)[role] for role in ("old", "new", "f"))
    assert len({old, new, follower}) == 3
    assert [step["node"] for step in values(run, story.STEP)] == [old, new]
    assert values(run, "partition")[-1]["detail"]["cuts"] == [[old, follower]]
    assert hit(run, "pause") == [[old, new]]


@pytest.mark.parametrize(
    ("rival", "code"),
    [
        ("needs: refused", 0),
        ("needs: granted", 3),
        ("needs: granted, retry: 4s", 0),
        ("expect: refused", 0),
        ("expect: granted", 1),
        ("expect: granted, within: 1s", 1),
        ("expect: granted, within: 4s", 0),
        ("expect: granted, within: 1s, wait: 4s", 1),
        ("expect: refused, retry: 1s", 0),
        ("expect: refused, retry: 4s", 1),
        ("expect: refused, lose: reply", 3),
        ("expect: [refused, error], lose: reply", 0),
        ("expect: answered, lose: reply", 1),
        ("needs: answered, expect: granted, lose: reply", 3),
    ],
)
def test_an_unmet_need_is_a_gap_and_an_unmet_expectation_a_bug(perform, rival, code):
    run = perform([FIRST, f"{RIVAL}, {rival}"])
    assert run.results.exit_code == code
    assert run.violated == ("asserted",) * (code == 1)
    assert ("rival" in "".join(run.results.below_floor)) == (code == 3)
    assert ("wrong" in step_table.lines(run.events)[-1]) == (code == 1)


@pytest.mark.parametrize(
    ("fault", "named"),
    [
        ("target: [old, new], for: 1s", "old"),
        ("target: [n1, n2], until: n3.serves", "n3.serves"),
        ("target: old, when: {log: never logged, node: old}, for: 1s", "never logged"),
        ("target: all, until: f.replaced", "f.replaced"),
    ],
)
def test_nothing_is_asserted_once_the_story_has_not_happened(perform, fault, named):
    steps = FIRST, "after: f.healed, client: 1, do: acquire, expect: error"
    run = perform(steps, [f"id: f, fault: kill, after: first, {fault}"], ROLES)
    assert run.results.exit_code == 3
    assert named in story.not_happened(run.events)
    assert len(values(run, story.STEP)) == 1


def test_a_plain_script_names_what_went_otherwise_and_passes(perform):
    steps = FIRST, f"{RIVAL}, retry: 1500ms", "id: unlock, client: 1, do: release"
    run = perform(steps, ["id: frozen, fault: client-pause, target: client-0, after: first, until: rival, for: 500ms"])
    assert run.results.exit_code == 0
    assert [warning.split()[2] for warning in run.results.warnings] == ["frozen", "rival", "unlock"]


@pytest.mark.parametrize(("coverage", "code"), [("{}", 3), ("{fault_kinds: 1}", 0)])
def test_each_fault_of_a_plain_script_must_take_effect(perform, coverage, code):
    kill = "fault: kill, target: n3, after: first, for: 1s"
    run = perform([FIRST], [kill, f"id: aimed, {kill}, when: {{log: never logged}}"], f"coverage: {coverage}")
    assert run.results.exit_code == code
    assert "aimed" in run.results.warnings[0]


def test_rounds_try_each_assignment_with_fresh_keys(perform):
    steps = f"{FIRST}, node: a, needs: granted", f"{RIVAL}, node: b"
    run = perform(steps, (), "roles: {a: one, b: one}", "repeat: 6")
    nodes = [value["node"] for value in values(run, story.ROLE)]
    assert len(set(zip(nodes[::2], nodes[1::2], strict=True))) == 6
    assert all(round.happened for round in story.rounds(run.events))


def test_rounds_go_on_after_a_miss_and_end_at_the_violation(perform):
    steps = f"{SPLIT[0]}, needs: granted", SPLIT[1].replace("answered", "granted")
    top = "roles: {old: one, new: one}", "repeat: 9", "mutant: commit-with-minority"
    runs = [perform(steps, [CUT], *top, seed=seed) for seed in range(3)]
    outcomes = [[round.happened for round in story.rounds(run.events)] for run in runs]
    assert all(run.violated for run in runs)
    assert all(rounds[-1] and not any(rounds[:-1]) for rounds in outcomes)
    assert max(map(len, outcomes)) > 1


@pytest.mark.parametrize("kind", ["steady", "mutex"])
def test_a_load_runs_beside_the_faults_until_they_end(perform, kind):
    faults = ["fault: kill, target: old, at: 1s, until: new.leads"]
    run = perform((), faults, ROLES, "repeat: 2", workload=f"load: 3, rate: 30/s, kind: {kind},")
    first, second = hit(run, "kill")
    assert first != second
    assert run.results.exit_code == 0
    assert run.results.coverage["grants"] > 15
    assert run.simulated_s < 15


@pytest.mark.parametrize(("means", "nodes"), [("transfer", 3), ("partition", 3), ("partition", 5), ("pause", 3)])
def test_a_node_is_made_the_leader_without_a_fault_of_its_own(perform, monkeypatch, means, nodes):
    monkeypatch.setattr(elections, "means", lambda _: [means])
    steps = "id: up, do: lead, node: f", "after: up, client: 0, node: leader, do: acquire, retry: 3s, needs: granted"
    run = perform(steps, (), "roles: {f: follower}", nodes=nodes)
    assert run.results.exit_code == 0
    assert values(run, story.STEP)[-1]["node"] == cast(run)["f"]
    assert {cast(run)["f"] in targets for targets in hit(run, means)} == {means == "transfer"}


def test_a_log_line_gives_an_open_role_its_node(perform):
    steps = ["id: won, after: down, do: wait, when: {log: role=leader, node: x}"]
    faults = ["id: down, fault: kill, target: old, at: 500ms, until: won"]
    run = perform(steps, faults, "roles: {old: leader, x: one}", nodes=5)
    assert run.results.exit_code == 0
    assert cast(run)["x"] == values(run, "leader")[1]["node"]


def test_a_story_that_its_time_limit_cuts_off_did_not_happen(perform):
    run = perform([FIRST, f"{RIVAL}, at: 5s, expect: refused"], (), "time_limit: 3s")
    assert run.results.exit_code == 3


def test_a_second_leader_can_be_made_instead_of_awaited(perform):
    run = perform([f"{FIRST}, node: old", "after: first, do: lead, node: new"], (), ROLES)
    assert [leader["node"] for leader in values(run, "leader")] == [cast(run)["old"], cast(run)["new"]]


def test_the_final_phase_takes_the_keys_of_every_round_and_of_the_load(perform):
    run = perform([f"{FIRST}, at: 200ms"], (), "repeat: 2", "checks: [ghosts]", workload="load: 2, kind: mutex,")
    assert run.results.exit_code == 0
    assert run.results.claims["ghosts"].judged == 3


def test_a_node_that_does_not_serve_between_rounds_is_an_outage(perform, monkeypatch):
    monkeypatch.setattr(Seats, "await_service", lambda _, node, __: asyncio.sleep(99 * (node == "n2")))
    run = perform([FIRST], (), "repeat: 2")
    assert run.violated == ("recovery",)
    assert len(story.rounds(run.events)) == 1


@pytest.mark.parametrize(("other", "code"), [("follower", 0), ("leader", 3)])
def test_a_cut_needs_two_different_nodes(perform, other, code):
    run = perform([f"{FIRST}, node: leader"], [f"id: cut, fault: partition, cuts: [[first.node, {other}]], for: 1s"])
    assert run.results.exit_code == code


def test_a_story_starts_again_if_its_follower_wins_the_election(perform):
    steps = f"{FIRST}, node: f", "id: second, after: cut, client: 1, node: new, do: acquire"
    roles = "roles: {old: leader, new: leader, f: follower}"
    runs = [perform(steps, [f"{CUT}, after: first"], roles, seed=seed) for seed in range(3)]
    assert {run.results.exit_code for run in runs} == {0}
    assert max(len(story.rounds(run.events)) for run in runs) > 1


def test_a_story_starts_again_if_its_first_leader_is_elected_again(perform):
    steps = f"{FIRST}, node: old", "id: second, after: crash.healed, client: 1, node: new, do: acquire, retry: 5s"
    crash = "id: crash, fault: kill, target: all, after: first, for: 1s"
    runs = [perform(steps, [crash], ROLES, seed=seed) for seed in range(4)]
    assert {run.results.exit_code for run in runs} == {0}
    assert max(len(story.rounds(run.events)) for run in runs) > 1


def test_a_leader_that_no_election_has_confirmed_does_not_restart_the_story(perform):
    steps = f"{FIRST}, node: old", "id: second, after: first, client: 1, node: new, do: acquire"
    run = perform(steps, ["fault: kill, target: old, after: first, at: 3500ms, for: 3s"], ROLES)
    assert (run.results.exit_code, len(story.rounds(run.events))) == (0, 1)


def test_a_reader_is_told_apart_from_a_writer(perform, tmp_path):
    run = perform(["id: first, client: 0, do: acquire_shared", RIVAL])
    for lines in (step_table.lines(run.events), story_order.lines(load(tmp_path / "s.yaml"))):
        assert ["shared" in line for line in lines] == [True, False]


def test_an_intended_death_is_not_shown_as_an_error(perform):
    assert "error" not in step_table.lines(perform([FIRST, "client: 0, do: die"]).events)[-1]


@pytest.mark.parametrize(
    ("look", "code"),
    [
        ("client: 1, do: inspect, expect: free, retry: 4s", 1),
        ("client: 1, do: inspect, expect: free, within: 4s", 0),
        ("client: 1, do: inspect, needs: free, retry: 4s", 0),
        ("client: 1, do: inspect, expect: held, retry: 4s, lose: reply", 0),
        ("client: 1, do: acquire, expect: granted, retry: 4s", 0),
    ],
)
def test_a_retry_repeats_no_wrong_answer(perform, look, code):
    assert perform([FIRST, f"after: first, {look}"]).results.exit_code == code


ANY_THREE = "roles: {old: one, peer: one, other: one}"
DEAF = "id: cut, fault: partition, cuts: [[peer, old], [other, old]], until: served"
SERVED = "id: served, after: cut, client: 0, node: peer"


@pytest.mark.parametrize(
    ("call", "code"),
    [
        ("do: acquire, retry: 10s, needs: granted", 1),
        ("do: inspect, retry: 10s, needs: answered", 1),
        ("do: acquire, retry: 2s, needs: granted", 2),
    ],
)
def test_an_outage_in_some_rounds_is_no_pass(perform, call, code):
    written = [f"{SERVED}, {call}"], [DEAF], ANY_THREE, "repeat: 3"
    assert perform(*written, "mutant: deaf-leader-stays", workload="timeout: 1s,").results.exit_code == code
    assert perform(*written, workload="timeout: 1s,").results.exit_code == 0


@pytest.mark.parametrize("fault", ["partition, target: peer", "kill, target: [old, other]"])
def test_a_need_that_the_story_itself_denies_is_no_outage(perform, fault):
    steps = [f"{SERVED}, do: acquire, retry: 8s, needs: granted"]
    assert perform(steps, [f"id: cut, fault: {fault}, until: served"], ANY_THREE).results.exit_code == 3


@pytest.mark.parametrize(("top", "code"), [("", 0), ("mutant: deaf-leader-stays", 3)])
def test_no_round_replaces_one_without_a_failover(perform, top, code):
    run = perform([FIRST], [DEAF.replace("served", "cut.replaced, after: first")], ANY_THREE, "repeat: 4", top)
    assert run.results.exit_code == code
    assert any(round.happened for round in story.rounds(run.events))


@pytest.mark.parametrize(("top", "code"), [("", 0), ("time_limit: 3s", 3)])
def test_only_rounds_that_happened_count_towards_repeat(perform, top, code):
    steps = [f"{SERVED}, do: acquire, lease: 1s, at: 1s, needs: granted"]
    run = perform(steps, ["id: cut, fault: kill, target: n3, until: served"], "roles: {peer: one}", "repeat: 4", top)
    outcomes = [round.happened for round in story.rounds(run.events)]
    assert run.results.exit_code == code
    assert set(outcomes) == {True, False}
    assert (outcomes.count(True) == 4) == (code == 0)


def test_a_story_that_never_happens_gets_no_further_rounds(perform):
    run = perform([FIRST, f"{RIVAL}, needs: granted"], (), "repeat: 2")
    assert (run.results.exit_code, len(story.rounds(run.events))) == (3, 2)


def test_a_story_with_one_leader_role_starts_again_too(perform):
    steps = f"{FIRST}, node: f", "id: second, after: cut.replaced, client: 1, node: new, do: acquire"
    kill = "id: cut, fault: kill, target: leader, after: first, until: second"
    runs = [perform(steps, [kill], "roles: {f: follower, new: leader}", seed=seed) for seed in range(3)]
    assert {run.results.exit_code for run in runs} == {0}
    assert max(len(story.rounds(run.events)) for run in runs) > 1


def test_the_events_judged_between_rounds_grow_linearly(perform, monkeypatch):
    sizes = []
    monkeypatch.setattr(RoundCheck, "_violates", lambda _, events: sizes.append(len(events)))
    run = perform([FIRST], (), "repeat: 40")
    assert len(sizes) >= 39
    assert sum(sizes) < 4 * len(run.events)


def test_a_stalled_write_fails_when_the_disk_does(perform):
    faults = (
        "id: stall, fault: disk-stall, target: f, until: eio.started",
        "id: eio, fault: disk-error, target: f, after: [stall, first], at: 1s, for: 1s",
    )
    run = perform([f"{FIRST}, node: leader, after: stall.started"], faults, "roles: {f: follower}")
    assert run.results.exit_code == 0
    assert hit(run, "disk-error") == hit(run, "disk-stall") == [[cast(run)["f"]]]


@pytest.mark.parametrize(
    ("steps", "top", "violated", "waits"),
    [
        ([f"{RIVAL}, expect: refused"], "", (), False),
        ([f"{RIVAL}, expect: refused", "client: 1, do: acquire, key: brief, lease: 4s"], "", (), False),
        ([f"{RIVAL}, expect: refused"], "checks: [mutual-exclusion]", (), False),
        ([f"{RIVAL}, expect: granted"], "", ("asserted",), False),
        ([f"{RIVAL}, expect: refused"], "checks: [ghosts]", (), True),
        ([f"{RIVAL}, expect: refused"], "reproduces: {checks: [recovery]}", (), True),
    ],
)
def test_real_nodes_wait_only_for_a_lease_that_is_tested(perform, monkeypatch, steps, top, violated, waits):
    monkeypatch.setattr(workload_phases, "places", SimpleNamespace(loop_factory=lambda _: None))
    run = perform([f"{FIRST.replace('2s', '20s')}, key: job", f"{steps[0]}, key: job", *steps[1:]], (), top)
    assert (run.violated, run.results.exit_code) == (violated, len(violated))
    assert (run.simulated_s > 20) == waits


@pytest.mark.parametrize("seed", range(4))
def test_a_deposed_leader_that_returns_is_not_taken_for_the_winner(perform, monkeypatch, seed):
    claims = {}

    async def slow_to_step_down(place, among):
        """Report leaders as a probe does that sees no follower's term, and new ones only after a slow election."""
        found, now_s = await find_leader(place, among, budget_s=0), asyncio.get_running_loop().time()
        if found is not None:
            claims.setdefault((found.term, found.node), (found, now_s + 1.5 * bool(claims)))
        visible = [leader for leader, since_s in claims.values() if leader.node in among and since_s <= now_s]
        return max(visible, key=lambda leader: leader.term, default=None)

    monkeypatch.setattr(elections, "means", lambda _: ["partition"])
    monkeypatch.setattr(elections, "find_leader", slow_to_step_down)
    run = perform([FIRST, "after: first, do: lead, node: f"], (), "roles: {f: follower}", seed=seed)
    assert run.results.exit_code == 0
    assert len(hit(run, "partition")) <= 2
