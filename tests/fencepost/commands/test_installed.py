"""Fencepost installed as its users do, away from the checkout, and used by the names of what it brings."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.fencepost.commands.installations import git_url, pipx, wheel
from tests.patience import PATIENCE_S


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.smoke
def test_an_installed_wheel_is_whole(tmp_path: Path) -> None:
    assert_whole(tmp_path, wheel)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("install", [git_url, pipx])
def test_an_installed_tool_is_whole(tmp_path: Path, install: Callable[[Path], Path]) -> None:
    assert_whole(tmp_path, install)


def assert_whole(tmp_path: Path, install: Callable[[Path], Path]) -> None:
    programs = install(tmp_path)
    empty = tmp_path / "empty"
    empty.mkdir()
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}

    def ran(program: str, *words: str) -> str:
        done = subprocess.run(
            [programs / program, *words],
            cwd=empty,
            env=env,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        assert done.returncode == 0, done
        return done.stdout

    assert "VALID" in ran("fencepost", "run", "waiter-queues", "--place", "sim")
    assert (empty / "store" / "latest" / "report.html").stat().st_size > 10_000
    assert "mutex-kills" in ran("fencepost", "scenarios")
    ran("fencepost", "scenarios", "copy", "smoke")
    assert (empty / "smoke.yaml").read_text().startswith("suite: smoke\n")
    assert ran("fencepost", "docs", "ssh").startswith("# ")
    assert ran("lockd", "--version").startswith("lockd ")
