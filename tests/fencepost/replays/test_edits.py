"""A replay follows today's scenario, and an edit is never taken for a fix."""

from dataclasses import replace
from pathlib import Path

import pytest

import workloads
from fencepost.replays.edits import follow
from fencepost.scenario import load, read
from fencepost.scenario.brief import dump_brief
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


@pytest.mark.parametrize(
    ("check", "text", "is_edit"),
    [
        ("asserted", STORY.replace("expect: granted", "expect: refused"), True),
        ("asserted", STORY.replace("needs: granted", "expect: granted"), False),
        ("asserted", STORY.replace("    - {id: rival", "    - {client: 0, do: release}\n    - {id: rival"), True),
        ("asserted", STORY.partition("    - {id: rival")[0], True),
        (OVERLAP, STORY.replace("expect: granted", "expect: refused"), False),
        (OVERLAP, STORY + "    - {after: rival, client: 0, do: release}", False),
    ],
)
def test_a_story_is_replayed_with_today_s_steps(parsed, check, text, is_edit):
    origin, today = parsed(STORY), parsed(text)
    followed = follow(replace(origin, reproduces=Reproduces((check,), step="rival")), origin, today)
    assert (followed.scenario.workload, bool(followed.edit)) == (today.workload, is_edit)


@pytest.mark.slow
def test_storing_a_scenario_is_no_edit(parsed):
    for file in sorted(Path(workloads.__file__).parent.glob("scenarios/**/*.yaml")):
        today = load(file)
        story = replace(parsed(dump_brief(today)), reproduces=Reproduces(), nodes=today.nodes + 1)
        assert not follow(story, parsed(dump_repro(today)), today).edit, file
