"""A fault that a bug does not need never gives it a wrong cause. The bugs are lockd's mutants, in the simulator."""

from dataclasses import replace

import pytest

from checker import History, Verdict
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.lockd_tools.kill_matrix import TARGETED_SCENARIOS, scenarios_for
from fencepost.results.diagnosis import clusters, first_violations
from fencepost.results.entries import bug_entry
from fencepost.scenario import load
from tests.fencepost.typed import fencepost

INNOCENT = (
    "clock, clock: wall, target: leader, jump: +1h",
    "clock, clock: wall, target: follower, jump: -5s",
    "kill, target: leader",
    "kill, target: all",
    "partition, shape: isolated-leader",
    "pause, target: follower",
)
#: A fault that recurs is near every violation. The second schedule is for bugs that the first one prevents.
SCHEDULES = ("at: 700ms, every: 3100ms, for: 1200ms", "at: 100ms, for: 500ms")
SEEDS = range(40)
TIME_LIMIT_NS = 30 * 10**9

#: A part of the right advice (model-labelled). No rule describes the bug of another mutant, so any cause is wrong.
RIGHT = {
    "answers-before-fsync": "on disk",
    "commit-with-minority": "after a majority has stored",
    "every-node-grants": "after a majority has",
    "grant-before-commit": "after a majority has stored",
    "held-from-memory": "state is current",
    "lease-on-wall-clock": "monotonic",
    "reads-without-quorum": "state is current",
    "timers-not-armed": "leases that it inherits",
}
#: The mutants whose histories show their cause in spite of an innocent fault.
EXPLAINED = (
    "commit-with-minority",
    "grant-before-commit",
    "held-from-memory",
    "lease-on-wall-clock",
    "reads-without-quorum",
)


def with_fault(scenario, fault, folder):
    (folder / "innocent.yaml").write_text(f"""
place: sim
time_limit: 20s
workload: {{kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 5s, hold: 1s}}
nemesis: [{{fault: {fault}}}]""")
    return replace(scenario, nemesis=(*scenario.nemesis, *load(folder / "innocent.yaml").nemesis))


def explained(run):
    """Return the diagnoses with a cause among those of a run's entries."""
    findings = (finding for claim in run.violated for finding in run.results.claims[claim].findings)
    shown = first_violations.select(finding for finding in findings if finding.verdict is Verdict.INVALID)
    diagnoses = (clusters.diagnose(finding, History.of(run.events)) for finding in shown)
    return [found for found in diagnoses if found is not None and (found.cause or found.fix)]


def failing_runs(mutant, folder):
    """Return the runs that show a mutant's bug beside an innocent fault, from the first seed that has any."""
    for seed in SEEDS:
        for shipped in scenarios_for(mutant):
            limit_ns = min(shipped.time_limit_ns, TIME_LIMIT_NS)
            plain = replace(shipped, place="sim", mutant=mutant, seed=seed, time_limit_ns=limit_ns)
            if not simulate(plain).violated:  # only a fault without which the bug shows is innocent
                continue
            for schedule in SCHEDULES:
                runs = (simulate(with_fault(plain, f"{fault}, {schedule}", folder)) for fault in INNOCENT)
                if failing := [run for run in runs if run.violated]:
                    return failing
    return []


@pytest.mark.slow
@pytest.mark.parametrize("mutant", TARGETED_SCENARIOS)
def test_a_mutant_gets_its_own_cause_or_none(mutant, tmp_path):
    runs = failing_runs(mutant, tmp_path)
    assert runs
    found = [diagnosis for run in runs for diagnosis in explained(run)]
    assert [
        diagnosis for diagnosis in found if mutant not in RIGHT or RIGHT[mutant] not in (diagnosis.fix or RIGHT[mutant])
    ] == []
    assert found or mutant not in EXPLAINED


@pytest.mark.slow
@pytest.mark.parametrize("needs", ["", ", needs: [clock, pause]"])
def test_a_reduced_file_carries_its_experiment(needs, tmp_path):
    (tmp_path / "s.yaml").write_text(f"""
mutant: lease-on-wall-clock
place: sim
nodes: 3
roles: {{old: leader, other: follower}}
workload:
  steps:
    - {{id: first, client: 0, node: old, do: acquire, lease: 30s}}
    - {{id: rival, after: [jump, nap], at: 1s, client: 1, node: old, do: acquire, retry: 5s}}
nemesis:
  - {{id: jump, fault: clock, clock: wall, jump: +1h, target: old, after: first, until: rival}}
  - {{id: nap, fault: pause, target: other, after: first, until: rival}}
reproduces: {{checks: [mutual-exclusion]{needs}}}""")
    assert fencepost("run", "s.yaml", cwd=tmp_path).returncode == 1
    entry = bug_entry.read(tmp_path / "store/latest")[0]
    assert ("old (" in entry.when, "monotonic" in entry.fix) == (True, bool(needs))
