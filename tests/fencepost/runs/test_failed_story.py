"""A story that has failed does not wait for its nodes, and claims no outage."""

from dataclasses import replace

import pytest
from rich.console import Console

from fencepost.runs import runner, workload_phases
from fencepost.scenario import load

STORY = """\
place: local
nodes: 1
workload:
  steps:
    - {client: 0, do: acquire, expect: refused}
checks: [mutual-exclusion, recovery]
"""


@pytest.mark.live
@pytest.mark.slow
def test_it_probes_its_nodes_only_briefly(tmp_path, monkeypatch):
    probe, budgets = workload_phases.readiness, tmp_path / "budgets"

    async def never_ready(place, nodes, budget_s):
        with budgets.open("a") as file:  # the run may be in a forked process
            print(budget_s, file=file)
        return replace(await probe(place, nodes, budget_s), missing=dict.fromkeys(nodes, "is loading"))

    monkeypatch.setattr(workload_phases, "readiness", never_ready)
    (tmp_path / "s.yaml").write_text(STORY)
    outcome = runner.run(load(tmp_path / "s.yaml"), tmp_path / "store", Console(quiet=True), summary=False)
    assert outcome.results.violated == ("asserted",)
    assert list(map(float, budgets.read_text().split())) == [workload_phases.FAILED_STORY_PROBE_S]
