"""Whole searches on lockd as a black box, in simulated time. Only mutants of the tuning half belong here."""

import pytest

from bench.search import mutants
from bench.search.nodes import SPEEDS
from bench.search.simulation import Search, simulate
from tests.fencepost import typed
from tests.needed import needs_program

needs_compose = needs_program("docker")

WALK = """
name: walk
place: sim
nodes: 3
time_limit: 60s
workload: {kind: steady, clients: 9, keys: 2, rate: 40/s, lease: 30s, hold: 20s}
nemesis: [{fault: random, pace: cluster, kinds: [partition], steps: relays, at: 0s, for: 5s}]
"""


@pytest.mark.parametrize(("mutant", "exit_code"), [("", 0), ("mutant: grant-before-commit", 1)])
def test_a_walk_runs_in_a_simulation(mutant, exit_code, tmp_path):
    (tmp_path / "walk.yaml").write_text(WALK + mutant)
    assert typed.fencepost("run", tmp_path / "walk.yaml", "--store", tmp_path / "store").returncode == exit_code


def test_the_halves_stay_as_they_were_before_any_tuning():
    assert [len(half) for half in mutants.HALVES.values()] == [23, 22]
    assert mutants.UNOBSERVABLE.keys() <= {name for half in mutants.HALVES.values() for name in half}


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize("speed", SPEEDS)
def test_the_correct_lockd_passes(speed):
    result = simulate(Search(mutants.CORRECT, speed, seed=1, limit_s=400))
    assert (result.exit_code, result.found_s) == (0, None)
    assert result.faults > 15


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize("mutant", ["keeps-conflicts", "no-consistency-check", "release-ignores-token"])
def test_clients_notice_the_damage(mutant):
    result = simulate(Search(mutant, "fast", seed=1))
    assert result.found_s is not None
    assert {"mutual-exclusion", "answers", "fencing"} & set(result.claims)


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize("on_timer", [False, True])
def test_a_seed_repeats_its_search(on_timer):
    first, again, other = (simulate(Search(mutants.CORRECT, "fast", seed, 60, on_timer)) for seed in (1, 1, 2))
    assert first == again
    assert first.calls != other.calls
    assert first.faults
