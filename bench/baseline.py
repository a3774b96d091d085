"""Runs this checkout and an earlier one with the same interpreter, for benchmarks that compare them."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[1]


class Usage(NamedTuple):
    """What a command and its children used. `megabytes` is the peak of the largest process."""

    wall_s: float
    cpu_s: float
    megabytes: float
    output: str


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


def run(tree: Path, arguments: Sequence[str], folder: Path, expected: int) -> Usage:
    """Run Python on the code in `tree`, and exit if its exit code is not the `expected` one."""
    env, started = {**os.environ, "PYTHONPATH": str(tree)}, time.perf_counter()
    with tempfile.TemporaryFile("w+") as output:
        with subprocess.Popen(
            [sys.executable, "-P", *arguments], cwd=folder, env=env, stdout=output, stderr=subprocess.DEVNULL
        ) as process:
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        wall_s = time.perf_counter() - started
        if process.returncode != expected:
            raise SystemExit(f"{' '.join(arguments)}: exit code {process.returncode} in {tree}, expected {expected}")
        output.seek(0)
        return Usage(wall_s, used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, output.read())
