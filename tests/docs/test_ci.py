"""The workflows of `docs/ci.md`, night after night: their commands as a shell runs them, and what a server keeps."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple
from xml.etree import ElementTree

import pytest
import yaml

from tests.docs.markdown import DOCS, ROOT, blocks
from tests.fencepost.suites.calm import CALM
from tests.patience import PATIENCE_S


class Job(NamedTuple):
    commands: list[str]
    #: What the next night gets of one that was red, and what people get.
    cached: list[str]
    published: list[str]


def github(workflow: Any) -> Job:
    steps = workflow["jobs"]["chaos"]["steps"]

    def paths(action: str, when: str | None) -> list[str]:
        return [one["with"]["path"] for one in steps if action in one.get("uses", "") and one.get("if") == when]

    cached = paths("cache/save@", "always()")
    assert cached == paths("cache/restore@", None)
    return Job(
        [one["run"] for one in steps if "run" in one], cached, [*paths("upload-artifact@", "always()"), "summary.md"]
    )


def gitlab(workflow: Any) -> Job:
    job = workflow["chaos"]
    cache, artifacts = job["cache"], job["artifacts"]
    assert cache.get("when") == artifacts.get("when") == "always"
    return Job(job["script"], cache["paths"], [*artifacts["paths"], artifacts["reports"]["junit"]])


def night(job: Job, folder: Path) -> subprocess.CompletedProcess[str]:
    """With this environment for a new one, and one short scenario, once, for the suite and its 40 minutes."""
    install, command = job.commands
    subprocess.run(f"{install} --dry-run", shell=True, cwd=ROOT, check=True, capture_output=True)
    (folder / "nightly").mkdir(parents=True)
    (folder / "nightly" / "broken.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    (folder / ".venv").symlink_to(Path(sys.executable).parents[1])
    assert " --for 40m " in command
    return subprocess.run(
        command.replace(" --for 40m ", " "),
        shell=True,
        cwd=folder,
        env={**os.environ, "GITHUB_STEP_SUMMARY": str(folder / "summary.md")},
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )


@pytest.mark.parametrize("server", [github, gitlab])
def test_a_violation_is_news_for_one_night(tmp_path: Path, server: Any) -> None:
    (block,) = blocks(DOCS / "ci.md", f"yaml {server.__name__}")
    job = server(yaml.safe_load(block.text))
    first, second = tmp_path / "first", tmp_path / "second"
    done = night(job, first)
    assert done.returncode == 1, done
    assert all((first / path).exists() for path in job.published)
    assert ElementTree.parse(first / "results.xml").find(".//failure") is not None
    for path in job.cached:
        shutil.copytree(first / path, second / path)
    done = night(job, second)
    assert (done.returncode, "ongoing" in done.stdout) == (0, True), done
