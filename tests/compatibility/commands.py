"""Runs the command line and Python on stored files."""

import os
import subprocess
import sys
import tarfile
from pathlib import Path

ROOT = Path(__file__).parents[2]
STORED = Path(__file__).parent / "stored"


def fencepost(*words: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    return python("-c", "from fencepost.cli import main; main()", *words, cwd=cwd)


def python(*words: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(
        [sys.executable, *map(str, words)], capture_output=True, text=True, cwd=cwd, env=env, check=False
    )


def unpack(release: str, folder: Path) -> Path:
    """Extract the project directory that a release wrote into `folder`, and return `folder`."""
    with tarfile.open(STORED / release / "project.tar.xz") as archive:
        archive.extractall(folder)
    return folder
