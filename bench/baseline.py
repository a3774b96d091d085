"""Runs this checkout and an earlier one with the same interpreter, for benchmarks that compare them."""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).parents[1]


def add_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--against", help="also measure this git revision or checkout")


@contextmanager
def checkout(against: str | None) -> Iterator[Path | None]:
    """Yield a directory with the code of `against`, if any, with its bytecode cached as in an installed package."""
    if against is None:
        yield None
        return
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(against).resolve() if Path(against, "fencepost").is_dir() else Path(folder)
        if tree == Path(folder):
            archive = subprocess.check_output(["git", "archive", against], cwd=ROOT)
            subprocess.run(["tar", "-x"], input=archive, cwd=tree, check=True)
        for one in (tree, ROOT):
            packages = [str(one / name) for name in ("checker", "cluster", "fencepost", "nemesis", "workloads")]
            subprocess.run([sys.executable, "-m", "compileall", "-qq", *packages], check=False)
        yield tree
