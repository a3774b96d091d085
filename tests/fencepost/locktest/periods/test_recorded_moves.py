"""A search names a bug after its move, replays that, and goes on with the others."""

from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace as changed

from checker import History
from checker.timeline import Timeline
from checker.verdict import Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.periods import recorded_moves
from fencepost.campaigns.replays import Shown, judge
from fencepost.findings.accepted import Accepted
from fencepost.gates.suites.planning import Plan
from fencepost.results.bugs.needs import Needs
from fencepost.scenario import ScenarioError, load, read
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.suite_file import SuiteEntry
from tests.fencepost.locktest import failed_campaign, stories
from tests.fencepost.locktest.periods import scripted_search
from tests.fencepost.locktest.periods.scripted_search import search
from tests.fencepost.locktest.stories import CRASH, TWO_HOLDERS, Story, without_docker  # noqa: F401
from tests.fencepost.replays import outcomes
from tests.fencepost.suites import made_up_runs


def made(*moves):
    return "".join(stories.nemesis("move", move=move) + "\n" for move in moves)


def searched(*periods, **spec):
    return search(lambda number, _: dict(enumerate(periods, 1)).get(number), periods=len(periods), **spec)[0]


def repeated(result, failure):
    return read(RunFolder(Path(result.folder, failure.folder)).repro).nemesis[0].listed("moves")


def test_a_replay_has_the_moves_up_to_the_violation():
    moves = "kill-all", "pause-other", "pause-leader", "kill-leader+early"
    result = searched(Story(during=made(*moves), after=TWO_HOLDERS + made("kill-other")))
    (bug,) = result.failures
    assert (bug.needs.move, repeated(result, bug)) == ("kill-leader", (moves[-1], *moves[1:]))


DENIED = f"0 acquire k3 {stories.TERMS}\n0 ok\n0 release k3\n0 fail not-held\n"


@pytest.mark.parametrize(("earlier", "replayed"), [("", "pause-other"), (DENIED, "kill-all")], ids=["first", "later"])
def test_an_entry_names_its_own_move_once_even_if_it_replays_that_of_an_earlier_violation(earlier, replayed):
    result = searched(Story(during=made("kill-all"), after=earlier + made("pause-other") + TWO_HOLDERS))
    (bug,) = result.failures
    assert (repeated(result, bug)[-1], dict(bug.rows)["Moves"].count("pause-other")) == (replayed, 1)


@pytest.mark.parametrize(("shown_s", "move"), [(1.5, "pause-leader"), (4.5, "pause-leader"), (5.5, "kill-all")])
def test_a_move_takes_the_blame_from_the_last_only_once_its_fault_has_begun(shown_s, move):
    story = made_up_runs.Story().fault("pause", 2, 3).fault("kill", 5, 6)
    story.nemesis(1000, "move", move="pause-leader")
    story.nemesis(4000, "move", move="kill-all")
    evidence = mock.Mock(history=History.of(story.events()), timeline=Timeline.of(story.events()))
    assert recorded_moves.until(mock.Mock(evidence=evidence), shown_s).last == move


def test_a_violation_before_its_period_s_first_move_has_those_of_the_last_period():
    result = searched(Story(during=made("kill-all")), Story(before=TWO_HOLDERS, during=made("pause-leader")))
    assert repeated(result, result.failures[0]) == ("kill-all",)


def test_a_crash_replays_its_move_and_keeps_the_id_of_its_ending():
    first, second = (searched(Story(during=made(move), after=CRASH)) for move in ("kill-all", "pause-leader"))
    assert (first.failures[0].id, repeated(first, first.failures[0])) == (second.failures[0].id, ("kill-all",))


def test_a_violation_before_any_fault_needs_no_move():
    assert not searched(Story(before=made("kill-all") + TWO_HOLDERS)).failures[0].needs.move


@pytest.fixture
def walks(monkeypatch):
    """The walks of the periods that have run."""
    noted, run = [], scripted_search.Executor.run

    def noting(executor, case, *arguments, **options):
        noted.extend(case.scenario.nemesis)
        return run(executor, case, *arguments, **options)

    monkeypatch.setattr(scripted_search.Executor, "run", noting)
    return noted


def test_the_scripts_that_a_bug_has_kept_from_running_come_next(walks):
    unsafe = Story(during=made("depose-unawares+ask", "restart-voters", "lose-new-leader"), after=TWO_HOLDERS)
    searched(Story(), unsafe, Story(during=made("depose-unawares+ask", "crash-under-load")), Story(), keep_going=True)
    assert [walk.given()["steps"] for walk in walks[1:]] == ["races", "races", "lapses"]
    assert walks[2].listed("skip") == ("lose-new-leader", "restart-voters")


def test_a_bug_that_ends_each_period_in_its_first_script_does_not_keep_the_search_there(walks):
    searched(Story(), *[Story(during=made("depose-unawares+ask"), after=CRASH)] * 3, keep_going=True)
    assert [walk.given()["steps"] for walk in walks[1:]] == ["races", "races", "lapses"]


REFUSALS = f"1 acquire k7 {stories.TERMS}\n1 fail held\n" * 4
RELEASED = "0 acquire k7 lease_ms=3000 wait_ms=1000\n0 ok\n0 release k7\n0 ok\n"
STUCK = f"{RELEASED}{REFUSALS}@ {{t+1.5}}\n{REFUSALS}@ {{t+20}}\n{REFUSALS}"


def test_a_stuck_lock_is_a_bug_of_its_own_unless_it_follows_a_safety_violation():
    def claims(*periods):
        return {part.claim for part in searched(*periods, keep_going=True).parts}

    unsafe, stuck = Story(during=TWO_HOLDERS, after=STUCK), Story(after=STUCK)
    assert "available" not in claims(unsafe, unsafe)
    assert "available" in claims(unsafe, stuck, stuck)


def test_each_move_keeps_its_own_example_and_is_then_avoided(walks):
    periods = (Story(during=made(move), after=TWO_HOLDERS) for move in ("kill-all", "kill-leader"))
    result = searched(*periods, keep_going=True, skip=("jump-clock",))
    assert (len(result.failures), len({part.id for part in result.parts})) == (1, 2)
    assert {repeated(result, part) for part in result.parts} == {("kill-all",), ("kill-leader",)}
    assert [walk.listed("skip") for walk in walks] == [("jump-clock",), ("jump-clock", "kill-all")]


def test_a_suite_passes_the_known_moves_to_their_scenario_s_search(tmp_path):
    (tmp_path / "s.yaml").write_text(
        "name: mine\nlibrary: etcd-lock\nnodes: 3\nworkload: {steps: [{client: 0, do: acquire}]}"
    )
    plan = Plan([SuiteEntry(tmp_path / "s.yaml", fuzz=True)], seed=1, budget_s=600)
    plan.known_moves = {"mine": {"kill-all"}, "other": {"jump-clock"}}
    assert plan.next(0).entry.load().test.search.skip == ("kill-all",)


def test_a_released_id_accepts_the_bug_and_the_note_has_the_id_of_its_story():
    broad = searched(Story(after=TWO_HOLDERS)).failures[0].id
    tolerance = Tolerance(accepted={broad: Accepted(broad, "known")})
    result = tolerance.apply(searched(Story(during=made("kill-all"), after=TWO_HOLDERS)))
    told = changed(result, failures=[changed(result.failures[0], needs=Needs("kill-all", "a story"))])
    told = tolerance.apply_again(result, told)
    (note,) = (note for note in told.notes if broad in note)
    assert len({broad, result.failures[0].id, told.failures[0].id}) == 3
    assert told.failures[0].tolerated
    assert told.failures[0].id in note


def walk(folder, options, nodes=3):
    (folder / "s.yaml").write_text(f"""
place: sim
nodes: {nodes}
time_limit: 60s
workload: {{kind: steady, clients: 9, keys: 2, rate: 40/s, lease: 30s, hold: 20s}}
nemesis: [{{fault: random, kinds: [kill], at: 0s, for: 5s, {options}}}]""")
    return load(folder / "s.yaml")


@pytest.mark.parametrize(
    ("options", "nodes"),
    [
        ("pace: cluster, moves: [kill]", 3),
        ("pace: cluster, moves: [pause-leader]", 3),
        ("pace: cluster, moves: [restart-voters]", 2),
        ("moves: [kill-all]", 3),
    ],
)
def test_moves_that_cannot_be_made_are_refused(options, nodes, tmp_path):
    with pytest.raises(ScenarioError, match=r"\.moves"):
        walk(tmp_path, options, nodes)


@pytest.mark.parametrize(
    ("moves", "load", "seen", "known", "violated", "is_same"),
    [
        ("kill-all", 0, 0, outcomes.CHECK, "fencing", True),
        ("kill-all", 0, 0, outcomes.CHECK, "available", False),
        ("kill-all", 0, 0, "crashes", "fencing", False),
        ("", 9, 3, outcomes.CHECK, "fencing", True),
        ("", 9, 0, outcomes.CHECK, "fencing", False),
        ("", 0, 3, outcomes.CHECK, "fencing", False),
    ],
)
def test_under_random_calls_any_safety_check_notices_the_bug(moves, load, seen, known, violated, is_same, tmp_path):
    bug = Reproduces((known,), "lost grant", seen, seen)
    replay = walk(tmp_path, "pace: cluster" + f", moves: [{moves}]" * bool(moves))
    replay = replace(replay, reproduces=bug, workload=replace(replay.workload, load=load))
    run = outcomes.of(replay, tmp_path / "run", outcomes.Run(violated, Verdict.INVALID))
    assert judge(run, bug).shown is (Shown.SAME_BUG if is_same else Shown.OTHER_BUG)


@pytest.mark.parametrize(("times_s", "is_own"), [([1], True), ([11], False), ([11, 21], False), ([21, 31], True)])
def test_a_replay_that_first_fails_in_another_bug_s_move_counts_neither_way(times_s, is_own, tmp_path):
    history = made_up_runs.Story()
    for at_s in times_s:
        history.overlap(at_s)
    for number, move in enumerate(("depose-unawares+ask", "kill-all", "depose-unawares"), 1):
        history.nemesis(10_000 * number, "move", move=move)
    bug = Reproduces((outcomes.CHECK,), foreign_moves=frozenset({"depose-unawares"}))
    replay = replace(walk(tmp_path, "pace: cluster, moves: [kill-all]"), reproduces=bug)
    trial = judge(replace(failed_campaign.outcome(tmp_path, history, "moves"), scenario=replay), bug)
    assert (trial.shown is Shown.SAME_BUG, trial.is_clean) == (is_own, False)
