"""Performs stories on simulated nodes."""

from dataclasses import replace

import pytest

from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.scenario import load

FIRST = "id: first, client: 0, do: acquire, lease: 2s"


@pytest.fixture
def perform(tmp_path):
    def run(steps, faults=(), *top, nodes=3, seed=0, workload=""):
        listed = ["[" + ", ".join(f"{{{part}}}" for part in parts) + "]" for parts in (steps, faults)]
        lines = f"nodes: {nodes}", f"workload: {{{workload} steps: {listed[0]}}}", f"nemesis: {listed[1]}"
        (tmp_path / "s.yaml").write_text("\n".join(["place: sim", "assumptions: {recovery: 5s}", *lines, *top]))
        done = simulate(replace(load(tmp_path / "s.yaml"), seed=seed))
        assert done.failure is None
        return done

    return run
