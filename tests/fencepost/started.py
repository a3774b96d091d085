"""A run in a process of its own: starting it, looking at it meanwhile, awaiting its end."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

import psutil

from tests.patience import PATIENCE_S

ROOT = Path(__file__).parents[2]
SHORT = """
name: short
nodes: 3
seed: 7
time_limit: {limit}
workload: {{kind: guarded-resource, clients: 6, keys: 2, rate: 150/s, lease: 500ms, hold: 5ms..20ms, timeout: 500ms}}
nemesis:
  - {{fault: partition, shape: one, at: 300ms, for: {long}}}
  - {{fault: pause, target: one, at: 1s, for: 600ms}}
checks: [linearizable, mutual-exclusion, fencing, resource, recovery]
coverage: {{operations: 50, partitions: 1, pauses: 1, nodes_with_clients: 3}}
"""


def start(
    *arguments: str | Path,
    cwd: Path,
    env: Mapping[str, str] = MappingProxyType({}),
    within: Sequence[str] = (),
    long_budgets: bool = False,
) -> subprocess.Popen[str]:
    """`within`: a command that ends by running ours in its place. `long_budgets`: its faults have to take effect."""
    program = "from fencepost.cli import main; main()"
    if long_budgets:
        program = f"from tests.nemesis import budgets; budgets.lengthen(); {program}"
    command = [*within, sys.executable, "-c", program, *map(str, arguments)]
    env = {**os.environ, "PYTHONPATH": str(ROOT), **env}
    # A session of its own: a signal to the harness reaches nobody else, as with a CI server's.
    return subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=cwd, env=env, start_new_session=True
    )


def finish(process: subprocess.Popen[str], seconds: float = 4 * PATIENCE_S) -> tuple[int, str, str]:
    stdout, stderr = process.communicate(timeout=seconds)
    assert "Traceback" not in stdout + stderr, stderr
    return process.returncode, stdout, stderr


def nodes_of(folder: Path) -> list[psutil.Process]:
    """Processes that were started with a path in the folder."""
    found = []
    for process in psutil.process_iter():
        try:
            command = " ".join(process.cmdline())
            if str(folder) in command and "serve" in command and process.status() != psutil.STATUS_ZOMBIE:
                found.append(process)
        except psutil.Error:
            continue
    return found


def history_has(folder: Path, *parts: str) -> bool:
    return any(
        all(part in line for part in parts)
        for path in folder.glob("store/*/*/history.jsonl")
        for line in path.read_text().splitlines()
    )
