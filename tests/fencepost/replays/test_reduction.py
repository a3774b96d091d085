"""A cluster's bug becomes a short story by role, which fails whichever node leads, and passes on the fixed service."""

import math
from dataclasses import replace
from itertools import cycle
from types import SimpleNamespace
from unittest import mock

import pytest
from rich.console import Console

import checker
from checker.story import rounds
from fencepost.basics.exits import Finished
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.replays import Shown, reports
from fencepost.campaigns.replays.reduction import failed_drafts, reducer, stored, trials
from fencepost.campaigns.replays.reduction.outline import Call
from fencepost.campaigns.replays.reduction.reducer import OutOfTimeError, Performance
from fencepost.campaigns.replays.reduction.retelling import retold
from fencepost.campaigns.replays.reduction.trial_end import TrialEnd
from fencepost.commands.shrink import shrink
from fencepost.results.entries import bug_entry
from fencepost.runs import runner
from fencepost.scenario import load, override
from fencepost.scenario.reproduces import Reproduces
from nemesis.spec import FaultSpec
from tests.fencepost.replays.outlines import (
    CLOCK,
    FAILOVER,
    OUTLINE,
    PAUSE,
    POWER,
    TWO_GRANTS,
    fault,
    kinds,
    scenario,
)


def bug_of(*enough, otherwise=Shown.NOTHING, runs=math.inf):
    """Return a cluster that fails under any of these kinds of fault, and has time for so many runs."""
    made = []

    def perform(outline, rounds, _):
        made.append(outline)
        if len(made) > runs:
            raise OutOfTimeError
        return Performance(Shown.SAME_BUG, 1) if set(enough) & set(kinds(outline)) else Performance(otherwise, rounds)

    return perform


@pytest.mark.parametrize(
    ("enough", "left", "not_with"),
    [(["clock"], "clock", ()), (["power-cut"], "power-cut", ("kill",)), (["power-cut", "kill"], "kill", ("pause",))],
)
def test_only_the_mildest_needed_fault_is_left_and_blamed(enough, left, not_with):
    story = reducer.reduce([OUTLINE], bug_of(*enough))
    assert (kinds(story.outline), story.needs, story.not_with, story.seen) == ([left], (left,), not_with, 6)


@pytest.mark.parametrize("otherwise", [Shown.DID_NOT_HAPPEN, Shown.NO_VERDICT, Shown.OTHER_BUG])
def test_only_a_run_that_passed_shows_that_a_fault_is_needed(otherwise):
    story = reducer.reduce([OUTLINE], bug_of("power-cut", otherwise=otherwise))
    assert (story.needs, story.not_with) == ((), ())


def test_the_end_of_the_time_keeps_the_story_so_far_and_blames_nothing():
    story = reducer.reduce([OUTLINE], bug_of("clock", runs=1))
    assert (story.outline, story.seen, story.needs) == (OUTLINE, 1, ())
    assert reducer.reduce([OUTLINE], bug_of("clock", runs=0)) is None


def test_a_story_that_failed_by_luck_gives_way_to_a_wider_one():
    quick = OUTLINE.without(OUTLINE.faults)
    luck = cycle([Shown.SAME_BUG, Shown.NOTHING, Shown.NOTHING])

    def perform(outline, *_):
        return Performance(Shown.SAME_BUG if outline.paced else next(luck), 1)

    assert reducer.reduce([quick, replace(quick, paced=True)], perform).outline.paced
    assert reducer.reduce([quick], perform) is None


@pytest.mark.parametrize(("lucky_round", "runs"), [(1, 2), (3, 1)])
def test_a_lucky_draft_leaves_the_time_to_a_reliable_one(lucky_round, runs):
    lucky = OUTLINE.without(OUTLINE.faults)
    made = []

    def perform(outline, rounds, _):
        made.append(outline)
        if outline.paced:
            return Performance(Shown.SAME_BUG, 1)
        return Performance(Shown.NOTHING, rounds) if made[1:] else Performance(Shown.SAME_BUG, lucky_round)

    story = reducer.reduce([lucky, replace(lucky, paced=True)], perform)
    assert (story.outline.paced, story.seen, made.count(lucky)) == (True, 3, runs)


@pytest.mark.parametrize(
    ("rounds", "expected"),
    [
        ("111", (3, 3, True)),
        ("1121111111", (10, 10, True)),
        ("5550555555", (9, 10, True)),
        ("1011111111", (9, 10, True)),
        ("55500", (3, 5, False)),
        ("555", (3, 3, False)),
    ],
)
def test_a_story_that_depends_on_chance_is_reliable_only_at_nine_of_ten(rounds, expected):
    """Each digit is the round in which a cluster fails, or 0. After the last, the time is up."""
    left = list(map(int, rounds))

    def perform(*_):
        if not left:
            raise OutOfTimeError
        return Performance(Shown.SAME_BUG if left[0] else Shown.NOTHING, left.pop(0) or 100)

    story = reducer.reduce([OUTLINE.without(OUTLINE.faults)], perform)
    assert (story.seen, len(story.performances), story.is_reliable) == expected
    assert story.rounds < 30


def test_one_lucky_pass_blames_no_fault():
    passes = iter([Shown.NOTHING] * 2)

    def perform(outline, *_):
        return Performance(Shown.SAME_BUG if outline.faults else next(passes, Shown.SAME_BUG), 1)

    assert reducer.reduce([OUTLINE.without([POWER, PAUSE])], perform).needs == ()


def test_the_last_runs_measure_the_story_instead_of_shortening_it():
    story = reducer.reduce([OUTLINE], bug_of("clock", runs=3), reducer.Economy(has_time_for=lambda _: False))
    assert (story.outline, story.is_reliable) == (OUTLINE, True)


@pytest.mark.parametrize(("shown", "given_up"), [(Shown.NOTHING, [OUTLINE]), (Shown.NO_VERDICT, [])])
def test_a_draft_is_given_up_only_if_it_has_run(shown, given_up):
    noted, drafts = [], [OUTLINE, replace(OUTLINE, paced=True)]
    reducer.reduce(drafts, bug_of(otherwise=shown, runs=1), reducer.Economy(give_up=noted.append))
    assert noted == given_up


def test_a_race_gets_enough_rounds():
    story = reducer.reduce([OUTLINE], lambda *_: Performance(Shown.SAME_BUG, 10))
    assert 0.9**story.rounds < 0.05


@pytest.mark.parametrize("faults", [(), (POWER,)])
def test_the_last_release_is_retried_if_a_fault_may_have_closed_its_connection(tmp_path, faults):
    base = scenario(tmp_path, "grant-before-commit", "")
    outline = replace(OUTLINE, calls=(TWO_GRANTS[0], replace(TWO_GRANTS[1], key="b")), faults=faults)
    release = retold(outline, base, 1, releases=True).workload.steps[-1]
    assert (release.do, release.retry_ns) == ("release", base.recovery_ns if faults else 0)


def test_without_its_failover_the_old_leader_takes_the_part_of_the_new_one():
    outline = OUTLINE.without([POWER])
    assert (outline.elections, outline.faults[0].targets, outline.calls[1].node) == (FAILOVER[:1], ("n1",), "n1")
    assert OUTLINE.without([PAUSE]).elections == FAILOVER


@pytest.mark.parametrize(
    "crash", [POWER, replace(POWER, spec=FaultSpec("kill", ("n2", "n1", "n3"))), fault("partition", "n1", 1.05, 5)]
)
@pytest.mark.parametrize("wrong", [TWO_GRANTS[1], Call(9, 9.1, 4, "n1", "release", "a", (), 1)])
def test_a_race_with_a_crash_becomes_a_partition_that_a_correct_service_passes(tmp_path, crash, wrong):
    (outline,) = replace(OUTLINE, calls=(TWO_GRANTS[0], wrong), faults=(crash, PAUSE)).with_leader_cut_off_first()
    story = override(retold(outline, scenario(tmp_path, "grant-before-commit", "", "linearizable"), 1, releases=True))
    assert [simulate(replace(story, mutant=mutant)).results.exit_code for mutant in (story.mutant, None)] == [1, 0]


@pytest.mark.parametrize("faults", [(), (CLOCK,), (CLOCK, PAUSE)])
@pytest.mark.parametrize("form", [{}, {"paced": True}, {"calls": ()}, {"calls": (), "under_load": True}])
def test_each_form_of_story_passes_on_a_correct_service(tmp_path, faults, form):
    outline = replace(OUTLINE, faults=faults, **form).without(())
    story = retold(outline, replace(scenario(tmp_path, "no-noop", ""), mutant=None), 1, releases=True)
    assert simulate(override(story)).results.exit_code == 0


def test_a_story_happens_whichever_follower_wins(tmp_path):
    outline = replace(
        OUTLINE, calls=(replace(TWO_GRANTS[0], node="n3"), TWO_GRANTS[1]), faults=(fault("kill", "n1", 2, 10),)
    )
    story = override(retold(outline, replace(scenario(tmp_path, "no-noop", ""), mutant=None), 6, releases=True))
    assert [round.happened for round in rounds(simulate(story).events)] == [True] * 6


def failing_run(plan, store):
    plans = (replace(plan, seed=seed) for seed in range(30))
    return runner.run(next(plan for plan in plans if plan.checks[0] in simulate(plan).violated), store, Console())


INNOCENT = "{fault: pause, target: follower, at: 1s, for: 1s}, {fault: clock, clock: wall, target: follower, jump: -5s,"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "kind", "guilty"),
    [
        ("commit-with-minority", "partition", "shape: isolated-leader"),
        ("lease-on-wall-clock", "clock", "clock: wall, target: leader, jump: +1h"),
    ],
)
def test_a_random_run_becomes_a_story_with_its_cause(tmp_path, mutant, kind, guilty):
    plan = scenario(tmp_path, mutant, f"{INNOCENT} at: 1s, for: 6s}}, {{fault: {kind}, {guilty}, at: 3s, for: 4s}}")
    run = failing_run(plan, tmp_path)
    original = run.folder.repro.read_text()
    reduction = stored.Reduction(plan, stored.violation(run.results, plan.checks[0]), math.inf, print)
    folder = reduction.of(run.folder, tmp_path, lambda: tmp_path / "story").outcome.folder

    story = load(folder.repro)
    assert [fault.fault for fault in story.nemesis] == [kind]
    # A grant by a leader that is cut off shows its cause without an experiment.
    assert story.reproduces.needs == (() if kind == "partition" else (kind,))
    assert len(story.workload.steps) <= 4
    assert all(plan.checks[0] in simulate(replace(story, seed=seed)).violated for seed in range(10))
    assert simulate(replace(story, mutant=None)).results.exit_code == 0
    assert bug_entry.read(folder.path)[0].fix
    assert run.folder.repro.read_text() == original


@pytest.mark.slow
def test_a_story_in_which_another_check_notices_the_bug_becomes_the_replay_of_the_original_run(tmp_path):
    cut = "{fault: partition, shape: isolated-leader, at: 1s, for: 6s}"
    plan = scenario(tmp_path, "grant-before-commit", cut, "mutual-exclusion")
    run = failing_run(plan, tmp_path)
    original = run.folder.repro.read_text()
    other = replace(plan, checks=("fencing",))
    reduction = stored.Reduction(other, stored.violation(run.results, "mutual-exclusion"), math.inf, print)
    reduction.of(run.folder, tmp_path, lambda: tmp_path / "story").lend_to(run.folder)
    assert "fencing" in simulate(load(run.folder.repro)).violated
    assert (run.folder.path / "original.yaml").read_text() == original


@pytest.mark.slow
def test_a_symptom_with_another_diagnosis_makes_a_story_only_if_it_is_known_to_be_the_same_bug(tmp_path):
    cut = "{fault: partition, shape: isolated-leader, at: 1s, for: 6s}"
    plan = scenario(tmp_path, "grant-before-commit", cut, "mutual-exclusion")
    run = failing_run(plan, tmp_path)
    finding, other = stored.violation(run.results, "mutual-exclusion"), replace(plan, checks=("fencing",))

    def story(*also):
        reduction = stored.Reduction(other, finding, math.inf, print, also=also)
        with mock.patch.object(stored, "diagnose", return_value=SimpleNamespace(name="unlike the story's")):
            return reduction.of(run.folder, tmp_path, lambda: tmp_path / "story")

    assert story() is None
    story("answers", "fencing").lend_to(run.folder)
    entry = bug_entry.BugEntry("mutual-exclusion", "", diagnosis="unlike the story's")
    assert reports.wanted(load(run.folder.repro), entry).checks == ("fencing", "mutual-exclusion")


@pytest.mark.slow
def test_shrink_reduces_a_report_by_role_without_its_run(tmp_path):
    plan = scenario(tmp_path, "every-node-grants", "{fault: pause, target: idle, at: 1s, for: 1s}", roles="idle: one")
    with pytest.raises(Finished) as finished:
        shrink(plan.path, out=tmp_path / "small.yaml", folder=tmp_path / "store")
    story = load(tmp_path / "small.yaml")
    assert (finished.value.code, story.nemesis, story.reproduces.seen) == (0, (), 3)


STORY = """
place: sim
nodes: 3
mutant: every-node-grants
roles: {first: one, second: one, idle: one}
workload:
  lease: 30s
  steps:
    - {id: own, client: 0, node: first, do: acquire, key: job, needs: granted}
    - {id: noise, after: nap.healed, client: 2, node: first, do: acquire, key: other}
    - {id: rival, after: noise, client: 1, node: second, do: acquire, key: job}
nemesis:
  - {id: nap, fault: pause, target: idle, after: own, for: 1s}
checks: [mutual-exclusion]
"""


def test_a_signal_that_came_before_the_first_trial_ends_the_reduction(tmp_path):
    (tmp_path / "s.yaml").write_text(STORY)
    plan = load(tmp_path / "s.yaml")
    run = failing_run(plan, tmp_path)
    finding = stored.violation(run.results, "mutual-exclusion")
    reduction = stored.Reduction(plan, finding, math.inf, print, noted=lambda: "SIGINT")
    assert reduction.of(run.folder, tmp_path, lambda: tmp_path / "story") is None
    assert (reduction.signal, reduction.runs) == ("SIGINT", 0)


@pytest.mark.slow
def test_a_story_is_its_own_first_draft_and_is_shortened_even_if_no_retelling_fails(tmp_path):
    (tmp_path / "s.yaml").write_text(STORY)
    plan, said = load(tmp_path / "s.yaml"), []
    run = failing_run(plan, tmp_path)
    reduction = stored.Reduction(plan, stored.violation(run.results, "mutual-exclusion"), math.inf, said.append)
    with mock.patch.object(stored, "retold", return_value=replace(plan, mutant=None)):
        story = reduction.of(run.folder, tmp_path, lambda: tmp_path / "story")
    assert said[0].endswith("as written: reproduced")
    small = load(story.outcome.folder.repro)
    assert [(step.id, step.after) for step in small.workload.steps] == [("own", ()), ("rival", ("own",))]
    assert (small.nemesis, story.is_reliable) == ((), True)


def test_another_bug_does_not_end_the_rounds_of_a_replay(tmp_path):
    (outline,) = OUTLINE.with_leader_cut_off_first()
    story = retold(
        outline, scenario(tmp_path, "grant-before-commit", "", "mutual-exclusion, progress"), 2, releases=True
    )
    runs = (simulate(replace(story, reproduces=Reproduces((check,)))) for check in ("mutual-exclusion", "progress"))
    assert [len(rounds(run.events)) for run in runs] == [1, 2]


def test_a_later_reduction_continues_with_the_drafts_that_are_left(tmp_path):
    plan = scenario(tmp_path, "every-node-grants", "{fault: pause, target: follower, at: 0s, for: 1s}")
    run = failing_run(replace(plan, time_limit_ns=2 * 10**9), tmp_path)
    (tmp_path / failed_drafts.FILE).write_text("damaged")

    def night(runs):
        finding = stored.violation(run.results, plan.checks[0])
        reduction = stored.Reduction(plan, finding, math.inf, print, failed_drafts.FailedDrafts(tmp_path))
        with mock.patch.object(reduction, "_perform", side_effect=bug_of(runs=runs)) as perform:
            reduction.of(run.folder, tmp_path, None)
        return [call.args[0] for call in perform.call_args_list]

    (failed, interrupted), second, third = night(1), night(math.inf), night(math.inf)
    assert (second[0], failed in second, third) == (interrupted, False, [])


@pytest.mark.parametrize(("rounds_min", "limit_s", "played"), [(1, 0, 1), (2, 0, 2), (1, math.inf, 3)])
def test_a_clean_trial_ends_with_its_rounds(tmp_path, rounds_min, limit_s, played):
    story = retold(OUTLINE.without([POWER]), replace(scenario(tmp_path, "no-noop", ""), mutant=None), 3, releases=False)
    end = TrialEnd(rounds_min, limit_s)
    trial = trials.Attempt(Reproduces(), tmp_path, math.inf, end).run(override(story)).trial
    assert trial.shown is Shown.NOTHING, trial.reason
    events = checker.read(trial.outcome.folder.history).events
    assert sum(round.happened is True for round in rounds(events)) == played
    assert events[-1].time < 30 * 10**9, "it has waited for a lease"


@pytest.mark.parametrize("runs", [1, 2])
def test_a_symptom_has_recurred_once_a_simpler_story_shows_it_too(runs):
    perform = mock.Mock(side_effect=[*[reducer.Performance(Shown.SAME_BUG, 1)] * runs, reducer.OutOfTimeError])
    story = reducer.reduce([OUTLINE], perform)
    assert (story.seen, story.has_recurred) == (1, runs == 2)
