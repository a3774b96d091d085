"""Shrinking where no run is the same twice: rates, repeats, and a failure on real nodes that gets small."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest

from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit, Finished
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun, simulate
from fencepost.campaigns.shrinking.real_nodes import SAMPLE, Trials, rate_at_least, repeats_for
from fencepost.campaigns.shrinking.shrink import NothingToShrinkError, Shrinker
from fencepost.commands import shrink as shrink_command
from fencepost.runs import runner
from fencepost.scenario import Expectation, Scenario
from tests.fencepost.started import finish, start
from tests.patience import PATIENCE_S
from tests.sampling import first_quick

TWICE = """
name: released-twice
mutant: {mutant}
nodes: 3
place: {place}
time_limit: 4s
workload: {{kind: retries, clients: 6, keys: 2, rate: 80/s, lease: 2s, hold: 1ms..20ms, wait: 200ms, timeout: 500ms}}
nemesis:
  - {{fault: pause, target: one, at: 1s, for: 1s}}
checks: [linearizable, fencing]
"""


@pytest.mark.parametrize(("failed", "runs", "least"), [(5, 5, 0.549), (10, 10, 0.741), (1, 1, 0.05), (8, 10, 0.493)])
def test_the_rate_is_at_least_what_the_tables_say(failed: int, runs: int, least: float) -> None:
    assert rate_at_least(failed, runs) == pytest.approx(least, abs=0.001)


@pytest.mark.parametrize(("failed", "runs", "repeats"), [(5, 5, 2), (3, 5, 5), (1, 5, 20)])
def test_what_fails_seldom_runs_often(failed: int, runs: int, repeats: int) -> None:
    assert repeats_for(failed, runs) == repeats


def small(run: SimulatedRun) -> bool:
    return (
        not run.scenario.nemesis and run.scenario.workload.steps is not None and len(run.scenario.workload.steps) < 20
    )


def shrunk(folder: Path, mutant: str, said: list[str]) -> Shrinker:
    (folder / "s.yaml").write_text(TWICE.format(mutant=mutant, place="sim"))
    trials = Trials(folder / "store", said.append)
    shrinker = Shrinker(None, lambda _: None, 10 * PATIENCE_S, try_out=trials.attempt, enough=small)
    trials.shrink(shrinker, runner.load(folder / "s.yaml"))
    return shrinker


@pytest.mark.slow
def test_every_trial_is_a_run_in_the_store(tmp_path: Path) -> None:
    """The simulation, as any other place."""
    said: list[str] = []
    shrinker = shrunk(tmp_path, "release-ignores-token", said)
    assert said[0].startswith("a violation of linearizability in 5 of 5 runs: a rate of at least 55%")
    assert shrinker.best is not None
    assert small(shrinker.best)
    assert shrinker.best.scenario.expect.invalid == ("linearizable",)
    folders = list((tmp_path / "store" / "released-twice").iterdir())
    assert len(folders) == SAMPLE + shrinker.tried


@pytest.mark.slow
def test_what_never_fails_cannot_be_shrunk(tmp_path: Path) -> None:
    with pytest.raises(NothingToShrinkError, match="no check fails in 5 runs of released-twice"):
        shrunk(tmp_path, "no-pre-vote", [])


@pytest.mark.parametrize("fails", [False, True])
def test_no_run_begins_when_the_time_is_up(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, fails: bool) -> None:
    """Neither in search of a violation, nor for a candidate, nor to measure the result. Each run takes 10 s."""
    (tmp_path / "s.yaml").write_text(TWICE.format(mutant="release-ignores-token", place="sim"))
    plan = runner.load(tmp_path / "s.yaml")
    made = simulate(plan if fails else replace(plan, mutant=None))
    begun: list[Scenario] = []

    def run(_: Trials, scenario: Scenario, **__: bool) -> SimulatedRun:
        begun.append(scenario)
        return made

    monkeypatch.setattr(Trials, "_run", run)
    trials = Trials(tmp_path, lambda _: None, until=25.0, clock=lambda: 10.0 * len(begun))
    shrinker = Shrinker(None, lambda _: None, PATIENCE_S, try_out=trials.attempt)
    if fails:
        best = trials.shrink(shrinker, plan)
        assert trials.confirm([best, best])[1].startswith("not measured within the time limit")
    else:
        with pytest.raises(NothingToShrinkError, match="in 3 runs of released-twice; then the time limit was reached"):
            trials.shrink(shrinker, plan)
    assert len(begun) == 3


@pytest.mark.parametrize(("budget_s", "originals"), [(50.0, 1), (1000.0, SAMPLE)])
def test_a_short_budget_goes_to_candidates(monkeypatch, tmp_path, budget_s, originals):
    """Each run takes 10 s."""
    (tmp_path / "s.yaml").write_text(TWICE.format(mutant="release-ignores-token", place="sim"))
    plan, candidates = runner.load(tmp_path / "s.yaml"), []
    made = simulate(plan)

    def run(*_, stop_at_first):
        candidates.append(stop_at_first)
        return made

    monkeypatch.setattr(Trials, "_run", run)
    trials = Trials(tmp_path, lambda _: None, until=budget_s, clock=lambda: 10.0 * len(candidates))
    trials.shrink(Shrinker(None, lambda _: None, 0.8 * budget_s, clock=trials.clock, try_out=trials.attempt), plan)
    assert candidates.index(True) == originals
    assert "time ran out" in trials.confirm([made], ran_out=True)[1]


@pytest.mark.parametrize(("repeating", "kept"), first_quick([({0, 1, 2}, 2), ({0}, 0), ({0, 1}, 1)], 2))
def test_a_result_that_no_longer_reproduces_is_not_kept(monkeypatch, tmp_path, repeating, kept):
    (tmp_path / "s.yaml").write_text(TWICE.format(mutant="release-ignores-token", place="sim"))
    failing = simulate(replace(runner.load(tmp_path / "s.yaml"), expect=Expectation(("linearizable",))))
    clean = simulate(replace(failing.scenario, mutant=None))
    accepted = [replace(failing, scenario=replace(failing.scenario, seed=seed)) for seed in range(3)]
    monkeypatch.setattr(Trials, "_run", lambda _, scenario, **__: failing if scenario.seed in repeating else clean)
    assert Trials(tmp_path, print).confirm(accepted)[0] is accepted[kept]


def test_a_result_stands_though_measuring_its_rate_is_interrupted(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    plan, out = tmp_path / "s.yaml", tmp_path / "small.yaml"
    plan.write_text(TWICE.format(mutant="release-ignores-token", place="local"))
    best = simulate(replace(runner.load(plan, place="sim"), expect=Expectation(("linearizable",))))
    assert "linearizable" in best.violated
    monkeypatch.setattr(shrink_command, "applies_to", lambda _: False)
    monkeypatch.setattr(Trials, "shrink", lambda *_: best)
    monkeypatch.setattr(Trials, "confirm", mock.Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(Finished) as finished:
        shrink_command.shrink(plan, place="local", out=out)
    assert (finished.value.code, out.exists()) == (Exit.VALID, True)
    assert "rate        not measured: interrupted" in capsys.readouterr().out


@pytest.mark.live
@pytest.mark.slow
def test_a_failure_of_real_nodes_gets_small(tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TWICE.format(mutant="release-ignores-token", place="local"))
    options = ("--place", "local", "--for", "4m", "--out", "small.yaml")
    code, told, _ = finish(start("shrink", "s.yaml", *options, cwd=tmp_path), seconds=900)
    assert code == 0, told
    assert "rate        a violation of linearizability in " in told
    small = scenarios.load(tmp_path / "small.yaml")
    assert (small.place, len(small.workload.steps or ()) < 20) == ("local", True)
    assert finish(start("repro", "small.yaml", "--times", "3", cwd=tmp_path))[0] == 1
