"""Every shipped scenario of lockd ends as it expects in the simulation. `test_both_networks` runs some of them live."""

from pathlib import Path

import pytest
import yaml

import workloads
from tests.fencepost.typed import fencepost

FILES = sorted(Path(workloads.__file__).with_name("scenarios").glob("*.yaml"))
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
