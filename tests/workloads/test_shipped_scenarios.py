"""Every shipped scenario of lockd ends as it expects in the simulation. `test_both_networks` runs some of them live."""

from pathlib import Path

import pytest
import yaml

import workloads
from cluster.quantities import NS_PER_MS
from fencepost.gates.suites import entry_runner
from fencepost.scenario import fault_plan, load
from fencepost.scenario.rules.validation import EXCUSABLE
from nemesis.faults.clocks import ClockBound
from tests.fencepost.typed import fencepost

HOME = Path(workloads.__file__).parent
FILES = sorted([*HOME.glob("scenarios/*.yaml"), *HOME.glob("release/*.yaml")])
#: These repeat the faults of others for many minutes.
LONG = ("soak", "orphaned-grants")


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        file.stem
        for file in FILES
        if file.stem not in LONG and "library" not in yaml.load(file.read_text(), yaml.CSafeLoader)
    ],
)
def test_a_scenario_ends_as_it_expects(name, tmp_path):
    (tmp_path / "one.yaml").write_text(f"suite: one\nscenarios: [{{scenario: {name}, place: sim}}]\n")
    done = fencepost("suite", "one.yaml", "--jobs", "1", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "file",
    [file for file in sorted(HOME.glob("*/*.yaml")) if "fault: clock" in file.read_text()],
    ids=lambda file: file.stem,
)
def test_a_scenario_that_breaks_its_clock_assumption_expects_that(file):
    scenario = load(file)
    bound = ClockBound(scenario.clock_error, scenario.workload.lease_ms * NS_PER_MS)
    shifts = [spec for spec in fault_plan.faults(scenario) if spec.given().get("clock") == "lease"]
    undecided = set(scenario.checks) & set(EXCUSABLE) if any(map(bound.broken_by, shifts)) else set()
    assert set(scenario.expect.excused) == undecided


def test_an_excused_scenario_still_gets_a_new_seed_each_night(tmp_path):
    (tmp_path / "one.yaml").write_text("scenarios: [stale-leader-read]")
    nights = [entry_runner.collect([tmp_path / "one.yaml"], seed) for seed in (1, 2)]
    assert len({entry.load().seed for (entry,) in nights}) == 2
