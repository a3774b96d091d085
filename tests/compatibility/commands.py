"""Runs the command line and Python on stored files."""

import functools
import lzma
import os
import subprocess
import sys
from pathlib import Path
from unittest import mock

from cluster import registry
from tests.fencepost import typed

ROOT = Path(__file__).parents[2]
STORED = Path(__file__).parent / "stored"


def fencepost(*words: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    """Run a command in this process, and then forget the stored modules, which each test has in another directory."""
    before = set(sys.modules)
    with mock.patch.object(sys, "path", [*sys.path]), mock.patch.object(registry, "_added", set()) as added:
        try:
            return typed.fencepost(*words, cwd=cwd)
        finally:
            for name in sys.modules.keys() - before:
                if registry.home(name) in added:
                    del sys.modules[name]


def python(*words: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(
        [sys.executable, *map(str, words)], capture_output=True, text=True, cwd=cwd, env=env, check=False
    )


def unpack(release: str, folder: Path) -> Path:
    """Extract the project directory that a release wrote into `folder`, and return `folder`."""
    folder.mkdir(parents=True, exist_ok=True)
    # `tarfile` takes five times as long, and a project has up to 1,400 files.
    subprocess.run(["tar", "-x", "--no-same-owner", "-f", "-", "-C", folder], input=_archive(release), check=True)
    return folder


@functools.cache
def _archive(release: str) -> bytes:
    return lzma.decompress((STORED / release / "project.tar.xz").read_bytes())
