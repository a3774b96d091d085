"""`new service` writes an adapter for the user's own Compose files."""

import runpy

import pytest
import yaml

from tests.fencepost.typed import fencepost


@pytest.mark.parametrize(
    ("files", "folder", "named"),
    [
        (["cluster.yaml"], ".", "cluster.yaml"),
        (['our "lab".yaml', "more.yaml"], "tests", ['../our "lab".yaml', "../more.yaml"]),
    ],
)
def test_the_adapter_names_the_given_files(tmp_path, files, folder, named):
    for name in (*files, "compose.yaml"):
        (tmp_path / name).write_text("services: {}")
    options = [word for name in files for word in ("--compose", name)]
    assert fencepost("new", "service", "my-lock", "--folder", folder, *options, cwd=tmp_path).returncode == 0
    assert runpy.run_path(str(tmp_path / folder / "my_lock.py"))["MyLock"].compose == named
    assert not list(tmp_path.rglob("*_server.py"))


def test_a_missing_file_is_refused(tmp_path):
    done = fencepost("new", "service", "my-lock", "--compose", "absent.yaml", cwd=tmp_path)
    assert (done.returncode, "absent.yaml" in done.stderr, list(tmp_path.iterdir())) == (254, True, [])


@pytest.mark.parametrize("kind", ["service", "library"])
def test_the_example_scenario_tries_each_rule_of_a_lock(tmp_path, kind):
    fencepost("new", kind, "my-lock", cwd=tmp_path)
    assert yaml.safe_load((tmp_path / "my_lock.yaml").read_text())["workload"]["rules"]
    assert fencepost("validate", "my_lock.yaml", cwd=tmp_path).returncode == 0
