"""Random runs of the pure core: faults of every kind, the invariants after every step, and the checker's verdict."""

from __future__ import annotations

import pytest

import checker
from tests.cluster.node.random_runs import SAFETY, run
from tests.cluster.node.simulated import check_log_matching


@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 25))])
def test_the_true_node_keeps_every_promise(seed: int) -> None:
    net = run(seed, size=3 + 2 * (seed % 2))
    check_log_matching(net)
    results = checker.check(net.history, SAFETY, checker.Options(tokens_span_keys=True))
    assert results.verdict == "valid", results.to_dict()
    assert len(net.leaders) >= 2
    assert net.last_token >= 30
    assert net.expired


def test_a_seed_gives_the_same_run_again() -> None:
    assert run(3, seconds=5).history == run(3, seconds=5).history
