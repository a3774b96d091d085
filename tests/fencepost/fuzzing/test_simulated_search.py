"""Whole searches on lockd as a black box, in simulated time."""

import pytest

from bench.clusters import CORRECT
from tests.fencepost import typed
from tests.fencepost.locktest.periods.simulated.nodes import SPEEDS
from tests.fencepost.locktest.periods.simulated.simulation import Search, simulate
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


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize(
    ("mutant", "claim"),
    [("orphans-of-dead-leaders", "available"), ("dead-waiter-blocks", "available"), ("never-steps-down", "recovery")],
)
def test_a_stuck_key_or_a_stall_is_confirmed(mutant, claim):
    assert claim in simulate(Search(mutant, "fast", seed=1, limit_s=1200)).claims


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize("speed", SPEEDS)
def test_the_correct_lockd_passes(speed):
    result = simulate(Search(CORRECT, speed, seed=1, limit_s=400))
    assert (result.exit_code, result.found_s) == (0, None)
    assert result.faults > 15


@pytest.mark.slow
@needs_compose
@pytest.mark.parametrize("mutant", ["keeps-conflicts", "no-consistency-check", "release-ignores-token"])
def test_clients_notice_the_damage(mutant):
    # A damaged log can also stall its node, and which symptom comes first is chance.
    result = simulate(Search(mutant, "fast", seed=1, limit_s=1200, until="mutual-exclusion"))
    assert result.found_s is not None
    assert {"mutual-exclusion", "answers", "fencing"} & set(result.claims)


@pytest.mark.slow
@needs_compose
def test_a_seed_repeats_its_search():
    first, again, other = (simulate(Search(CORRECT, "fast", seed, 60)) for seed in (1, 1, 2))
    assert first == again
    assert first.calls != other.calls
    assert first.faults
