"""What a story's author learns when only a step's `expect` fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from checker import History, severity
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.shrinking.shrink import NothingToShrinkError, Shrinker
from fencepost.results.diagnosis import clusters, first_violations
from fencepost.scenario import load

STORY = """\
place: sim
nodes: 3
roles: {{old: leader, new: leader}}
repeat: 2
workload:
  lease: 10s
  steps:
    - {{id: own, client: 0, node: old, do: acquire, {own}}}
    - {{after: [own, cut.healed], client: 1, node: new, do: acquire, {rival}}}
nemesis:
  - {{id: cut, fault: partition, target: old, for: 3s, {cut}}}
{top}
"""
LOSES_GRANT = {"own": "after: cut.started", "cut": "", "top": "mutant: grant-before-commit"}


@pytest.fixture
def perform(tmp_path):
    def run(rival, own="", cut="after: own", top=""):
        (tmp_path / "s.yaml").write_text(STORY.format(rival=rival, own=own, cut=cut, top=top))
        done = simulate(load(tmp_path / "s.yaml"))
        return done, done.results.claims["asserted"].findings[0]

    return run


@pytest.mark.parametrize(
    ("rival", "outcomes"),
    [
        ("expect: granted", ["ok", "fail"]),
        ("expect: answered, lose: request", ["ok", "info"]),
        ("key: b, expect: refused", ["ok"]),
    ],
)
def test_it_has_the_steps_on_its_key_and_the_faults_that_are_over(perform, rival, outcomes):
    run, finding = perform(rival, own="key: a" if "key" in rival else "")
    assert [call.type for call in finding.operations] == outcomes
    assert "partition" in [fault.kind for fault in finding.faults]
    assert clusters.diagnose(finding, History.of(run.events)) is None
    assert "unsafe" not in severity.headline_of(run.results)


def test_a_second_grant_is_diagnosed_without_another_check(perform):
    run, finding = perform("expect: refused", **LOSES_GRANT)
    assert clusters.diagnose(finding, History.of(run.events)).name == "lost grant"


def test_it_does_not_hide_a_stuck_lock(perform):
    _, finding = perform("expect: granted")
    stuck = replace(finding, claim="available")
    assert first_violations.select([stuck, finding]) == [finding, stuck]


def test_only_the_other_checks_are_shrunk(perform):
    shrinker = Shrinker(None, lambda _: None, 0.0, rank=lambda claim: claim != "asserted")
    with pytest.raises(NothingToShrinkError):
        shrinker.reduce(perform("expect: granted")[0])
    shrinker.reduce(perform("expect: refused", **LOSES_GRANT)[0])
    assert shrinker.claim not in (None, "asserted")
