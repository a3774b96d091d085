"""A replay follows today's scenario, and an edit is never taken for a fix."""

from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest

import workloads
from checker import Promises
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays.edits import follow
from fencepost.campaigns.replays.promise_changes import given_up, recorded
from fencepost.scenario import Expectation, adapters, load, read
from fencepost.scenario.brief import dump_brief
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.model import PROGRESS_NS
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.writer import dump_repro

LOAD = """nodes: 3
time_limit: 9s
assumptions: {progress: 1s, clock_error: 1%}
checks: [mutual-exclusion, progress]
fail_on_log: [panic]
workload: {kind: mutex, clients: 3, keys: 2, rate: 30/s, lease: 2s, hold: 10ms}
nemesis:
  - {fault: power-cut, target: all, at: 1s, for: 2s}
  - {fault: pause, target: leader, at: 5s, for: 1s}
"""
STORY = """workload:
  steps:
    - {id: own, client: 0, do: acquire, needs: granted}
    - {id: rival, after: own, client: 1, do: acquire, expect: granted}
"""
OVERLAP = "mutual-exclusion"
AS_BEFORE, NO_PROOF, NOT_RUN = (True, False), (True, True), (False, True)


@pytest.fixture
def parsed(tmp_path):
    def parse(text):
        (tmp_path / "mine.yaml").write_text(text)
        return read(tmp_path / "mine.yaml")

    return parse


def reduced(origin, check):
    kill = replace(origin.nemesis[0], fault="kill", target=("n1", "n2", "n3"))
    return replace(origin, nemesis=(kill,), reproduces=Reproduces((check,)))


@pytest.mark.parametrize(
    ("check", "old", "new", "expected"),
    [
        ("progress", "progress: 1s", "progress: 9s", NO_PROOF),
        ("progress", "progress: 1s", "progress: 500ms", AS_BEFORE),
        ("progress", ", progress]", "]", NOT_RUN),
        ("progress", "nodes: 3", "nodes: 5", NOT_RUN),
        ("logs", "[panic]", "[fatal]", NO_PROOF),
        ("logs", "[panic]", "[panic, fatal]", AS_BEFORE),
        (OVERLAP, "progress: 1s", "progress: 9s", AS_BEFORE),
        (OVERLAP, "1%", "20%", NO_PROOF),
        (OVERLAP, "nodes: 3", "nodes: 3\nexpect: {invalid: [mutual-exclusion]}", NOT_RUN),
        (OVERLAP, "power-cut", "pause", NOT_RUN),
        (OVERLAP, "target: all", "target: one", NOT_RUN),
        (OVERLAP, "for: 2s", "for: 1s", NOT_RUN),
        (OVERLAP, "at: 1s, for: 2s", "at: 2s, for: 3s", AS_BEFORE),
        (OVERLAP, "fault: pause", "fault: stop", AS_BEFORE),
        (OVERLAP, "lease: 2s", "lease: 9s", NOT_RUN),
        (OVERLAP, "clients: 3", "clients: 9", AS_BEFORE),
    ],
)
def test_edits_of_a_scenario_whose_bug_was_reduced(parsed, check, old, new, expected):
    origin, today = parsed(LOAD), parsed(LOAD.replace(old, new))
    followed = follow(reduced(origin, check), origin, today)
    assert (followed.scenario is not None, bool(followed.edit)) == expected
    assert followed.scenario is None or followed.scenario.progress_ns == today.progress_ns


@pytest.mark.parametrize(
    ("faults", "runs"),
    [
        ("[]", False),
        ("random", True),
        ("[{fault: random, kinds: [pause], every: 2s, for: 1s}]", False),
        ("[{fault: random, kinds: [kill], every: 2s, for: 1s}]", True),
    ],
)
def test_a_finding_of_an_earlier_release_needs_its_kinds_of_fault(parsed, faults, runs):
    today = parsed(f"{LOAD.partition('nemesis')[0]}nemesis: {faults}")
    assert (follow(reduced(parsed(LOAD), OVERLAP), None, today).scenario is not None) is runs


RIVAL = "    - {id: rival"
APPENDED = STORY + "    - {after: rival, client: 0, do: release}"


@pytest.mark.parametrize(
    ("check", "text", "expected"),
    [
        ("asserted", STORY.replace("expect: granted", "expect: refused"), NOT_RUN),
        ("asserted", STORY.partition(RIVAL)[0], NOT_RUN),
        ("asserted", STORY.replace(RIVAL, "    - {client: 0, do: release}\n" + RIVAL), NO_PROOF),
        ("asserted", APPENDED, NO_PROOF),
        ("asserted", STORY + "  latency: 50ms", NO_PROOF),
        (OVERLAP, STORY.replace("expect: granted", "expect: granted, needs: answered"), AS_BEFORE),
        ("asserted", STORY + "nemesis: [{fault: kill, target: all, after: own, for: 1s}]", NO_PROOF),
        ("asserted", STORY.replace("needs: granted", "expect: granted"), AS_BEFORE),
        ("asserted", STORY.replace("own", "first").replace("rival", "second"), AS_BEFORE),
        (OVERLAP, STORY.replace("expect: granted", "expect: refused"), NO_PROOF),
        (OVERLAP, STORY.replace("expect: granted", "expect: granted, within: 2s"), NO_PROOF),
        (OVERLAP, STORY.replace("needs: granted", "needs: granted, retry: 1s"), NO_PROOF),
        (OVERLAP, STORY.replace(", needs: granted", ""), NO_PROOF),
        (OVERLAP, STORY.replace("after: own", "after: own, at: 9s"), NO_PROOF),
        (OVERLAP, APPENDED, AS_BEFORE),
        (OVERLAP, STORY + "nemesis: [{fault: kill, target: all, after: own, for: 1s}]", AS_BEFORE),
        (OVERLAP, STORY + "  latency: 50ms", AS_BEFORE),
    ],
)
def test_only_the_story_that_failed_can_prove_a_fix(parsed, check, text, expected):
    origin, today = parsed(STORY), parsed(text)
    followed = follow(replace(origin, reproduces=Reproduces((check,), seen=3, runs=3, step="rival")), origin, today)
    assert (followed.scenario is not None, bool(followed.edit)) == expected
    if followed.scenario is not None:
        ran, seen = (today, 0) if followed.edit else (origin, 3)
        story = followed.scenario
        assert (story.workload, story.nemesis, story.reproduces.seen) == (ran.workload, ran.nemesis, seen)


@pytest.mark.parametrize(
    ("check", "has_faults", "then", "now", "is_given_up"),
    [
        (OVERLAP, False, {}, {"permits": 2}, True),
        (OVERLAP, False, {}, {"lease": "session"}, True),
        (OVERLAP, True, {}, {"survives": ()}, True),
        (OVERLAP, False, {}, {"survives": ()}, False),
        (OVERLAP, True, {}, {"survives": ("restart", "failover")}, False),
        (OVERLAP, True, {}, {"clock": "wall"}, True),
        (OVERLAP, True, {}, {"clock": "monotonic"}, False),
        (OVERLAP, True, {"fsync": "always"}, {"fsync": "deferred"}, True),
        (OVERLAP, True, {}, {"tokens": "per-key"}, False),
        (OVERLAP, True, {"fair": True}, {}, False),
        (OVERLAP, True, {}, {"expiry_factor": 2}, False),
        ("available", False, {}, {"expiry_factor": 2}, True),
        ("fencing", False, {"tokens": "all-keys"}, {"tokens": "per-key"}, True),
    ],
)
def test_a_weaker_promise_is_an_easier_test(check, has_faults, then, now, is_given_up):
    before, after = (Promises(**promised).to_dict() for promised in (then, now))
    assert bool(given_up(before, after, (check,), has_faults=has_faults)) is is_given_up


@pytest.mark.slow
def test_storing_a_scenario_is_no_edit(parsed):
    for file in sorted(Path(workloads.__file__).parent.glob("scenarios/**/*.yaml")):
        today = load(file)
        story = replace(parsed(dump_brief(today)), reproduces=Reproduces(), nodes=today.nodes + 1)
        assert not follow(story, parsed(dump_repro(today)), today).edit, file


def kind_of(followed):
    return followed.scenario is not None, bool(followed.edit)


TEST = {"test": LockTestSpec(), "nemesis": ()}
SECOND = 10**9


@pytest.mark.parametrize(
    ("checks", "then", "now", "expected"),
    [
        ((), {}, {}, AS_BEFORE),
        ((), {}, {"progress_ns": 9 * SECOND}, NO_PROOF),
        (("leases",), {"late_ns": SECOND}, {"late_ns": 9 * SECOND}, NO_PROOF),
        (("asserted",), {}, {"clock_error": 0.5}, AS_BEFORE),
        ((OVERLAP,), {}, {"fail_on_log": ()}, AS_BEFORE),
        ((OVERLAP,), {}, {"nodes": 5}, AS_BEFORE),
        ((OVERLAP,), {"roles": {"old": "leader"}}, {"roles": {"old": "follower"}}, NOT_RUN),
        ((OVERLAP,), {}, {"expect": Expectation(("progress",), tolerated=(OVERLAP,))}, NOT_RUN),
        # A test's cases have their own faults, checks and bounds.
        ((), {}, TEST, AS_BEFORE),
        (("progress",), {}, TEST | {"progress_ns": PROGRESS_NS}, AS_BEFORE),
        (("progress",), {}, TEST | {"progress_ns": 9 * SECOND}, NO_PROOF),
        (("progress",), TEST, {"checks": ()}, AS_BEFORE),
    ],
)
def test_edits_of_a_scenario_that_is_its_own_replay(parsed, checks, then, now, expected):
    origin, today = replace(parsed(LOAD), **then), replace(parsed(LOAD), **now)
    assert kind_of(follow(replace(origin, reproduces=Reproduces(checks)), origin, today)) == expected


def test_the_case_of_a_test_keeps_its_wider_bound_unless_its_check_is_unpromised(parsed):
    case, test = reduced(parsed(LOAD), "progress"), replace(parsed(LOAD), **TEST, progress_ns=1)
    assert follow(case, None, test).scenario.progress_ns == SECOND
    with mock.patch.object(adapters, "for_scenario", return_value=mock.Mock(unpromised=["progress"])):
        assert kind_of(follow(case, None, test)) == NOT_RUN


def test_a_replay_that_became_the_scenario_is_not_edited(parsed):
    story = reduced(parsed(LOAD), OVERLAP)
    assert kind_of(follow(story, parsed(LOAD), story)) == AS_BEFORE


@pytest.mark.parametrize(("time_limit", "expected"), [("9s", NOT_RUN), ("8s", AS_BEFORE)])
def test_the_times_of_several_faults_matter_unless_the_run_was_shortened(parsed, time_limit, expected):
    origin, today = parsed(LOAD), parsed(LOAD.replace("at: 5s", "at: 4s").replace("9s", time_limit))
    assert kind_of(follow(origin, origin, today)) == expected


def test_a_dropped_fault_is_told_from_a_changed_one(parsed):
    origin = parsed(LOAD)
    assert "no longer has" in follow(origin, origin, replace(origin, nemesis=origin.nemesis[1:])).edit


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"kinds": ("kill", "stop")}, AS_BEFORE),
        ({"kinds": ("pause",)}, NOT_RUN),
        ({"kinds": ("kill",), "other": 1}, NOT_RUN),
    ],
)
def test_random_faults_must_still_draw_those_of_the_replay(parsed, options, expected):
    load = parsed(LOAD)

    def drawing(options):
        return replace(load, nemesis=(replace(load.nemesis[0], fault="random", options=tuple(options.items())),))

    assert kind_of(follow(reduced(load, OVERLAP), drawing({"kinds": ("kill", "pause")}), drawing(options))) == expected


def test_steps_and_random_calls_do_not_stand_for_each_other(parsed):
    story = parsed(STORY)
    load = replace(story, workload=replace(story.workload, steps=None))
    assert kind_of(follow(story, story, load)) == kind_of(follow(load, load, story)) == NOT_RUN


def test_a_failed_expectation_of_an_earlier_release_has_no_origin_and_no_step(parsed):
    story = replace(parsed(STORY), reproduces=Reproduces(("asserted",)))
    assert kind_of(follow(story, None, parsed(APPENDED))) == AS_BEFORE
    assert kind_of(follow(story, None, parsed(STORY.replace("expect: granted", "expect: refused")))) == NO_PROOF


@pytest.mark.parametrize(
    ("then", "now", "own_check", "words"),
    [
        ({"fair": True}, {"fair": False}, "order", "true to false"),
        ({"answers": "definite"}, {"fair": True}, "answers", "definite to undeclared"),
        ({"expiry_factor": 1}, {"expiry_factor": 2}, "leases", "1 to 2"),
    ],
)
def test_some_promises_bear_only_on_their_own_check_or_an_unknown_one(then, now, own_check, words):
    for checks in ((own_check,), ()):
        assert words in given_up(then, now, checks, has_faults=True)
    assert not given_up(then, now, (OVERLAP,), has_faults=True)
    assert not given_up(then, then, (), has_faults=True)


def test_only_recorded_promises_are_compared(tmp_path):
    run, promised = RunFolder(tmp_path), {"permits": 2, "survives": ["restart"]}
    unknown = recorded(run)
    write_json(run.versions, {"system": {"promises": promised}})
    assert not given_up(unknown, promised, (), has_faults=True)
    assert not given_up(promised, unknown, (), has_faults=True)
    assert "[restart] to []" in given_up(recorded(run), promised | {"survives": []}, (), has_faults=True)


def test_renaming_a_fault_whose_target_another_takes_is_no_edit(parsed):
    def story(name):
        first, second = parsed(LOAD).nemesis
        return replace(parsed(STORY), nemesis=(replace(first, id=name), replace(second, target=(name,))))

    assert kind_of(follow(story("cut"), story("cut"), story("outage"))) == AS_BEFORE
