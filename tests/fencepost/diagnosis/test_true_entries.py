"""Every statement of an entry agrees with its history. `test_recordings` does the same for the recordings of tests."""

import re
from dataclasses import replace

import msgspec
import pytest
from rich.console import Console

from checker import Options
from fencepost.fuzzing.simulated.simulated_run import simulate
from fencepost.lockd_tools.kill_matrix import TARGETED_SCENARIOS, scenarios_for
from fencepost.report import explanation
from fencepost.runs import runner
from tests.fencepost.diagnosis import checked_entries, fact_check, recorded_clusters

NAMES = sorted(path.name.removesuffix(".json.xz") for path in recorded_clusters.RECORDED.iterdir())
SEEDS = range(40)


def raw_run(name):
    recording = recorded_clusters.load(name)
    cited = [call.index for call in recording.violation()[0].operations]
    return fact_check.Run(
        msgspec.to_builtins(recording.events), (), cited, roams=recording.promises.connects_to == "any"
    )


@pytest.mark.parametrize("name", NAMES)
def test_the_entry_of_a_real_cluster_is_true(name, tmp_path):
    recording, run = recorded_clusters.load(name), raw_run(name)
    entry = recording.entry(tmp_path)
    assert entry.steps
    fact_check.check(msgspec.to_builtins(entry), run)
    options = Options(promises=recording.promises)
    for step in explanation.explain_finding(entry.claim, recording.violation()[0], recording.events, options).steps:
        fact_check.check({"seen": step.what + step.more}, run)


@pytest.mark.parametrize(
    ("name", "row", "statement"),
    [
        ("ra-336", "seen", "Since the first error, no node granted any lock"),
        ("ra-lost-renewal", "sentence", "old (lock1) confirmed the lock to client 0, and the cluster forgot it"),
        ("redis-py-3560", "seen", "Client 0 gets k1 from n3, for 3 s."),
        ("ra-searched-renewal", "when", "under random faults (partition, delay, reset, large-packets)"),
    ],
)
def test_it_rejects_the_false_statements_of_0_2_0(name, row, statement):
    run = raw_run(name)
    with pytest.raises(AssertionError):
        fact_check.check({row: statement}, run)


@pytest.mark.parametrize("name", ["ra-336", "ra-lost-renewal", "etcd-12535"])
def test_it_notices_any_changed_number_and_a_missing_fault(name, tmp_path):
    entry, run = msgspec.to_builtins(recorded_clusters.load(name).entry(tmp_path)), raw_run(name)
    steps = entry["steps"]
    for place, step in enumerate(steps):
        for number in re.finditer(r"(?<![\w.(])\d+(?=[ .,:]|$)|(?<=\()\d+(?= )", step):
            changed = f"{step[: number.start()]}{int(number[0]) + 3}{step[number.end() :]}"
            with pytest.raises(AssertionError):
                fact_check.check(entry | {"steps": (*steps[:place], changed, *steps[place + 1 :])}, run)
    with pytest.raises(AssertionError, match="missing"):
        fact_check.check(entry | {"steps": steps[-1:], "evidence": entry["evidence"][-1:]}, run)


@pytest.mark.slow
@pytest.mark.parametrize("mutant", TARGETED_SCENARIOS)
def test_the_entries_of_a_mutant_are_true(mutant, tmp_path):
    plans = (replace(one, place="sim", mutant=mutant, seed=seed) for seed in SEEDS for one in scenarios_for(mutant))
    failing = next(plan for plan in plans if simulate(plan).violated)
    checked_entries.check_run(runner.run(failing, tmp_path, Console(quiet=True), summary=False).folder)
