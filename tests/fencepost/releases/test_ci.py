"""The workflows that `fencepost new ci` writes."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from fencepost.ci.workflow import SUITE, WORKFLOWS
from tests.fencepost.releases.repository import make
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost
from tests.needed import needs_program


def job(folder, provider):
    """Return the shell steps, and the path that is cached even after a failure."""
    workflow = yaml.safe_load((folder / WORKFLOWS[provider]).read_text())
    if provider == "gitlab":
        assert workflow["fencepost"]["cache"]["when"] == "always"
        return workflow["fencepost"]["script"], *workflow["fencepost"]["cache"]["paths"]
    steps = workflow["jobs"]["fencepost"]["steps"]
    restore, save = (step for step in steps if "cache" in step.get("uses", ""))
    assert (save["if"], save["with"]["path"]) == ("always()", restore["with"]["path"])
    return [step["run"] for step in steps if "run" in step], save["with"]["path"]


@pytest.mark.parametrize("provider", WORKFLOWS)
def test_a_violation_fails_only_the_first_night(tmp_path, provider):
    first = tmp_path / "first"
    first.mkdir()
    (first / "it's: broken.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    assert fencepost("new", "ci", provider, cwd=first).returncode == 0
    second = shutil.copytree(first, tmp_path / "second")
    steps, cached = job(first, provider)
    command = (
        steps[-1].replace(" --for 10m --jobs 2", "").replace("~/fencepost-venv/bin", str(Path(sys.executable).parent))
    )
    variables = {**os.environ, "GITHUB_STEP_SUMMARY": "summary.md"}
    assert subprocess.run(command, shell=True, cwd=first, env=variables).returncode == 1
    shutil.copytree(first / cached, second / cached)
    assert subprocess.run(command, shell=True, cwd=second, env=variables).returncode == 0


def test_it_installs_the_server_and_this_fencepost_and_overwrites_nothing(tmp_path):
    assert "no scenarios" in fencepost("new", "ci", cwd=tmp_path).stderr
    make(tmp_path, "1.0")
    assert fencepost("new", "ci", cwd=tmp_path / "chaos").returncode == 0
    assert yaml.safe_load((tmp_path / SUITE).read_text())["scenarios"] == ["../chaos/load.yaml"]
    (server, install, _), _ = job(tmp_path, "github")
    assert "redis-server" in server
    assert (tmp_path / install.split()[-1]).is_file()
    assert fencepost("new", "ci", cwd=tmp_path).returncode == 254
    (tmp_path / ".gitlab-ci.yml").write_text("stages: [test]\n")
    assert "include: ci/fencepost.gitlab-ci.yml" in fencepost("new", "ci", cwd=tmp_path).stdout
    assert (tmp_path / ".gitlab-ci.yml").read_text() == "stages: [test]\n"


@pytest.mark.slow
@needs_program("micromamba")
def test_the_github_workflow_passes_actionlint(tmp_path):
    tools, repository = tmp_path / "tools", make(tmp_path / "latch", "1.0")
    subprocess.run(
        ["micromamba", "create", "-qy", "-p", tools, "-c", "conda-forge", "actionlint", "shellcheck"], check=True
    )
    assert fencepost("new", "ci", cwd=repository).returncode == 0
    subprocess.run([tools / "bin/actionlint", "-shellcheck", tools / "bin/shellcheck"], cwd=repository, check=True)
