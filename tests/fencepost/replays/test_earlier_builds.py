"""A new replay's result on the build that first showed a known bug. Only the runs and Docker are replaced."""

import dataclasses
import math
from types import SimpleNamespace
from unittest import mock

import pytest
import yaml
from msgspec.structs import replace

from checker.verdict import ClaimResult, Finding, Results, Verdict
from cluster.container_spec import Deployment
from cluster.places.docker.compose import recorded_project
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import bug_stories
from fencepost.campaigns.replays import Shown, Trial, earlier_builds, unsafe_moves
from fencepost.campaigns.replays.reduction.trials import Attempt, Ran
from fencepost.results.bugs.failure import Trigger
from fencepost.results.bugs.needs import Needs
from fencepost.results.evidence import ReplayCounts
from fencepost.scenario.replay_code_lookup import stored_compose_file
from fencepost.scenario.reproduces import Reproduces
from nemesis.spec import FaultSpec
from tests.fencepost.locktest import failed_campaign
from tests.fencepost.locktest.failed_campaign import FailedTest
from tests.fencepost.replays.outlines import scenario
from tests.fencepost.suites.made_up_runs import Story

FAILS, PASSES, OTHER = Shown.SAME_BUG, Shown.NOTHING, Shown.OTHER_BUG


def build(folder, image="1", client="1", volumes=()):
    run = RunFolder(folder)
    stored_compose_file(run).parent.mkdir(parents=True)
    stored_compose_file(run).write_text(yaml.safe_dump({"services": {"n1": {"image": "mine", "volumes": [*volumes]}}}))
    parts = [
        {"kind": kind, "name": kind, "sha256": kind + digest} for kind, digest in (("image", image), ("file", client))
    ]
    write_json(run.versions, {"components": parts})
    return run


@pytest.mark.parametrize(
    ("then", "has_image", "is_at_hand"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"image": "2"}, True, False),
        ({"client": "0"}, True, False),
        ({"volumes": [{"type": "bind", "source": "./src", "target": "/src"}]}, True, False),
    ],
)
def test_which_builds_are_at_hand(then, has_image, is_at_hand, tmp_path):
    examples = {"a": build(tmp_path / "a", **then).path}
    with mock.patch.object(recorded_project, "has_images", return_value=has_image):
        assert bool(earlier_builds.at_hand(examples, build(tmp_path / "now", "2"))) is is_at_hand


def compared(folder, results, image="1", until=math.inf, signal=None, seen=3):
    """Return the needs after runs with these results, beside two bugs of one build and one of another."""
    outcome = SimpleNamespace(signal=signal, folder=build(folder / "run", image))
    runs = [Ran(Trial(outcome, shown), 1) if shown else "no network" for shown in (*results, None)]
    builds = {"a": build(folder / "a"), "b": build(folder / "b"), "c": build(folder / "c", "0")}
    replay = dataclasses.replace(scenario(folder, "grant-before-commit", ""), deployment=Deployment())
    with mock.patch.object(Attempt, "run", side_effect=runs):
        bug = Reproduces(seen=seen, runs=seen)
        return earlier_builds.Comparison(replay, bug, folder, until, print).added_to(Needs(), builds)


@pytest.mark.parametrize(
    ("results", "options", "expected"),
    [
        ([PASSES, OTHER, PASSES], {}, Needs(passes_beside=("a", "b"))),
        ([PASSES, FAILS], {}, Needs(fails_beside=("a", "b"))),
        ([OTHER, Shown.DID_NOT_HAPPEN, Shown.NO_VERDICT], {}, Needs()),
        ([PASSES] * 10, {"seen": 0}, Needs()),
        ([*[PASSES] * 5, FAILS], {"seen": 0}, Needs(fails_beside=("a", "b"))),
        ([*[PASSES] * 4, FAILS], {"seen": 1}, Needs(fails_beside=("a", "b"))),
        ([*[PASSES] * 3, FAILS], {}, Needs(passes_beside=("a", "b"))),
        ([None], {}, Needs()),
        ([FAILS], {"image": "2"}, Needs()),
        ([FAILS], {"until": 0}, Needs()),
    ],
)
def test_only_a_verdict_on_the_earlier_code_is_evidence(results, options, expected, tmp_path):
    assert compared(tmp_path, results, **options) == expected


def test_a_signal_ends_the_comparison(tmp_path):
    with pytest.raises(KeyboardInterrupt):
        compared(tmp_path, [PASSES], signal="SIGINT")


def test_beside_a_known_bug_each_move_is_compared_even_without_a_story(tmp_path):
    test = FailedTest(tmp_path, deployment=Deployment())
    trigger = Trigger("search", fault="random")
    first, second = (replace(bug, trigger=trigger, needs=Needs(bug.id)) for bug in test.result.failures)
    test.result.failures = [replace(first, also=(second,))]
    assert len(test.wanted()) == 1
    test.stories.earlier = {"known": tmp_path}
    with (
        mock.patch.object(earlier_builds, "at_hand", return_value={"known": None}),
        mock.patch.object(earlier_builds.Comparison, "_on", side_effect=[ReplayCounts(1, 1), ReplayCounts(clean=3)]),
    ):
        found = [part.needs for part in test.reduced([None, None]).parts]
    assert found == [Needs("a", fails_beside=("known",)), Needs("b", passes_beside=("known",))]


@pytest.mark.parametrize(("is_beside_known", "shares"), [(True, [100, 200]), (False, [200, 200])])
def test_beside_a_known_bug_the_first_failure_leaves_time_for_the_next(is_beside_known, shares, tmp_path):
    test = FailedTest(tmp_path)
    test.stories.earlier = {"known": tmp_path} if is_beside_known else {}
    with mock.patch.object(bug_stories, "time", SimpleNamespace(monotonic=lambda: 0)):
        test.reduced([None, None], until=200)
    assert [call.args[0]._until for call in test.reductions.call_args_list] == shares


@pytest.mark.parametrize(
    ("spare_s", "untied", "kept_s"), [(100, 0, 40), (1800, 0, 300), (100, 1, 100), (400, 2, 240), (1800, 2, 600)]
)
def test_each_violation_that_needs_evidence_gets_time(spare_s, untied, kept_s):
    assert bug_stories.kept_s(spare_s, untied) == kept_s


@pytest.mark.parametrize(("at_s", "fails"), [(1, False), (11, False), (21, True), (31, False)])
def test_repeated_moves_are_evidence_only_if_the_last_one_fails(at_s, fails, tmp_path):
    history, moves = Story().overlap(at_s), ("kill-all", "pause-leader")
    for number, move in enumerate((*moves, moves[0]), 1):
        history.nemesis(10_000 * number, "move", move=move)
    run = failed_campaign.outcome(tmp_path, history, "moves")
    walk = FaultSpec("random", options=(("moves", moves),))
    replay = dataclasses.replace(run.scenario, nemesis=(walk,), deployment=Deployment())
    comparison = earlier_builds.Comparison(replay, Reproduces(), tmp_path, math.inf, print)
    with mock.patch.object(Attempt, "run", side_effect=[Ran(Trial(run, FAILS), 1), "no network"]):
        assert bool(comparison.added_to(Needs(), {"a": build(run.folder.path)}).fails_beside) is fails


def test_neither_a_doubt_nor_an_outage_makes_a_move_unsafe(tmp_path):
    history = Story().overlap(11)
    for number, move in enumerate(("kill-all", "pause-leader"), 1):
        history.nemesis(10_000 * number, "move", move=move)
    run = failed_campaign.outcome(tmp_path, history, "moves")
    unsafe = run.results.claims[failed_campaign.CLAIM]
    doubt, outage = Finding(failed_campaign.CLAIM, Verdict.UNKNOWN, ""), Finding("available", Verdict.INVALID, "")
    claims = {
        doubt.claim: ClaimResult(Verdict.INVALID, (*unsafe.findings, doubt)),
        outage.claim: ClaimResult(Verdict.INVALID, (outage,)),
    }
    assert unsafe_moves.of(dataclasses.replace(run, results=Results(claims, {}, {}, 0))) == ["kill-all"]


def test_the_earlier_build_gets_the_last_move_alone_and_all_moves_in_turn(tmp_path):
    moves = "kill-all", "pause-leader"
    run = failed_campaign.outcome(tmp_path, Story(), "moves")
    walk = FaultSpec("random", options=(("moves", moves), ("pace", "cluster")))
    replay = dataclasses.replace(run.scenario, nemesis=(walk,), deployment=Deployment())
    comparison = earlier_builds.Comparison(replay, Reproduces(), tmp_path, math.inf, print)
    with mock.patch.object(Attempt, "run", side_effect=[*[Ran(Trial(run, PASSES), 1)] * 2, "no network"]) as runs:
        comparison.added_to(Needs(), {"a": build(run.folder.path)})
    options = [call.args[0].nemesis[0].given() for call in runs.call_args_list]
    assert options == [{"moves": some, "pace": "cluster"} for some in (moves[1:], moves, moves[1:])]
