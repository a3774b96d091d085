"""Under a scenario's random faults two bugs get one ID. A story that passes on the earlier build parts them."""

import math
from dataclasses import replace
from itertools import count
from types import SimpleNamespace
from unittest import mock

import pytest

from cluster.container_spec import Deployment
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.bug_stories import Shrinker
from fencepost.campaigns.replays import earlier_builds
from fencepost.campaigns.replays.reduction import stored
from fencepost.gates.suites.early_filing import EarlyFiling, NewBugs
from fencepost.gates.suites.findings_update import conclude
from fencepost.results.bugs.bug_marks import of_diagnosis
from fencepost.results.evidence import ReplayCounts
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import read
from tests.fencepost.findings.filed_failures import OVERLAP, built, replayed
from tests.fencepost.locktest.failed_campaign import SCENARIO, outcome
from tests.fencepost.suites.made_up_runs import Story

STORY = """place: sim
nodes: 3
workload: {lease: 6s, steps: [{id: take, client: 0, do: acquire}, {after: hit, client: 1, do: acquire}]}
nemesis: [{id: hit, fault: pause, target: n1, after: take, for: 1s}]
reproduces: {checks: [mutual-exclusion], seen: 3 of 3}
"""

FAILS, PASSES = ReplayCounts(1, 1), ReplayCounts(clean=3)


@pytest.fixture
def night(tmp_path, monkeypatch):
    """Return a maker of nights with one lost grant, whose story has these results on the builds of the known bugs."""
    findings, builds, bugs_of = tmp_path / "findings", map(str, count(1)), stored_bugs.read
    marks = (of_diagnosis(OVERLAP, "lost grant", ""),)
    monkeypatch.setattr(stored_bugs, "read", lambda *run: [replace(bug, marks=marks) for bug in bugs_of(*run)])

    def make(earlier, fixed=()):
        build = next(builds)
        entry = built(Story().overlap(1).run(tmp_path), build)
        entry.file.write_text(SCENARIO)
        told = outcome(tmp_path, Story().overlap(2), "story")
        built(SimpleNamespace(folder=told.folder.path), build)
        told.folder.repro.write_text(f"{STORY}name: story on {build}")
        story = stored.Reduced(read(told.folder.repro), told, stored.violation(told.results, OVERLAP), "", "")
        replays = {name: replayed(tmp_path, build, passed=True) for name in fixed}
        planned = SimpleNamespace(load=lambda: replace(read(entry.file), deployment=Deployment()))
        new_bugs, journal = NewBugs(), f"night/{build}"
        with (
            mock.patch.object(earlier_builds, "at_hand", return_value={a: RunFolder(findings / a) for a in earlier}),
            mock.patch.object(earlier_builds.Comparison, "_on", side_effect=earlier.values()),
            mock.patch.object(stored.Reduction, "of", return_value=story) as make.reductions,
        ):
            new_bugs.note(planned, entry, EarlyFiling(findings, journal, replays).file([entry]), findings)
            entry = new_bugs.with_stories(entry, Shrinker(math.inf, Interrupts(), print), tmp_path)
        summary, found = conclude(
            "night", [entry], findings, {}, journal, only_new=True, announce=False, replays=replays
        )
        assert summary.exit == bool(found.new)
        return [bug.id for bug in found.new], [bug.id for bug in found.fixed]

    return make


def test_a_commit_s_bug_is_new_once_and_outlives_the_fix_of_the_known_one(night, tmp_path):
    (a,), _ = night({})
    (b,), _ = night({a: PASSES})
    assert night({a: PASSES, b: FAILS}) == ([], [])
    assert night({}, fixed=[a]) == ([], [a])
    assert night({}, fixed=[a]) == ([], [])
    assert [read(tmp_path / "findings" / name / "repro.yaml").name for name in (a, b)] == ["story on 1", "story on 2"]


def test_a_symptom_that_outlasts_both_replays_keeps_its_bug_open(night):
    (a,), _ = night({})
    (b,), _ = night({a: PASSES})
    assert night({}, fixed=[a, b]) == ([], [b])


@pytest.mark.parametrize("shown", [FAILS, ReplayCounts(), None])
def test_only_a_pass_on_the_earlier_build_makes_a_known_id_new(shown, night):
    (a,), _ = night({})
    assert night({a: shown} if shown else {}) == ([], [])
    assert night.reductions.called is bool(shown)
