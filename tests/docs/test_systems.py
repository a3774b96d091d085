"""The system module in docs/examples finds the bug with a real process."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.markdown import DOCS, ROOT
from tests.patience import PATIENCE_S
from tests.tinylock_runs import long_enough

EXAMPLES = DOCS / "examples"


def run(*arguments: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-P", "-c", "from fencepost.cli import main; main()", "run", *map(str, arguments)]
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, capture_output=True, text=True, cwd=cwd, env=env, timeout=PATIENCE_S, check=False)


@pytest.mark.live
@pytest.mark.slow
def test_the_scenario_finds_the_bug(tmp_path: Path) -> None:
    scenario = shutil.copytree(EXAMPLES, tmp_path / "examples") / "tinylock.yaml"
    done = long_enough(scenario, lambda: run(scenario, "--json", cwd=tmp_path))
    assert done.returncode == 1, done.stderr
    document = json.loads(done.stdout)
    assert document["run"]["expected"]
    assert document["claims"]["fencing"]["verdict"] == document["claims"]["linearizable"]["verdict"] == "invalid"
    assert "was granted twice" in document["claims"]["fencing"]["findings"][0]["message"]
    assert document["claims"]["recovery"]["verdict"] == "valid"
    assert document["coverage"]["kills"] == 2


@pytest.mark.live
@pytest.mark.slow
def test_without_the_kill_nothing_is_wrong(tmp_path: Path) -> None:
    """So it is the bug that is found, and not the module that is wrong."""
    text = (EXAMPLES / "tinylock.yaml").read_text()
    dropped = ("nemesis:", "  - {fault: kill", "expect:")
    calm = "".join(line for line in text.splitlines(True) if not line.startswith(dropped))
    shutil.copytree(EXAMPLES, tmp_path, dirs_exist_ok=True)
    (tmp_path / "calm.yaml").write_text(calm.replace(", kills: 2", "").replace("time_limit: 5s", "time_limit: 3s"))
    done = long_enough(tmp_path / "calm.yaml", lambda: run("calm.yaml", "--json", cwd=tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
