"""Ctrl-C in each phase of a real test gives a summary, keeps the finished cases and leaves nothing running."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from fencepost.locktest.results import result
from tests.patience import PATIENCE_S, until

#: Signals the process group, as a terminal does, when a function is first called.
PROGRAM = """
import os, pkgutil, signal, sys
from fencepost import cli

place, name, number = sys.argv[1:]
owner, pending = pkgutil.resolve_name(place), [signal.Signals[number]]
original = getattr(owner, name)

def interrupting(*arguments, **named):
    if pending and (name != "close" or arguments[0]._scenario.name.startswith("test")):
        os.killpg(0, pending.pop())
    return original(*arguments, **named)

setattr(owner, name, interrupting)
sys.argv = ["fencepost", "test", "planted:Correct", "-k", "release.EVAL*drop-request"]
cli.main()
"""
SERVICE = "fencepost.runs.service_under_test:Service"
PHASES = {
    "installing": ("fencepost.scenario.container_fields", "prepare", "SIGTERM", False),
    "starting": (SERVICE, "start", "SIGINT", False),
    "running": ("fencepost.locktest.run_log:Findings", "add", "SIGINT", True),
    "stopping": (SERVICE, "close", "SIGINT", True),
    "writing": ("fencepost.locktest.results.html_report", "render", "SIGINT", True),
}


def processes_in(folder):
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink().is_relative_to(folder) or os.fsencode(folder) in (
                process / "cmdline"
            ).read_bytes():
                found.append(process.name)
    return found


@pytest.mark.parametrize(
    "phase", [one if one == "running" else pytest.param(one, marks=pytest.mark.slow) for one in PHASES]
)
def test_an_interrupt_gives_an_incomplete_result(phase, tmp_path):
    *where, has_cases = PHASES[phase]
    command = [sys.executable, "-c", PROGRAM, *where]
    done = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, start_new_session=True, timeout=PATIENCE_S, check=False
    )
    assert (done.returncode, "Traceback" in done.stderr) == (2, False), done.stdout + done.stderr
    stored = result.read(folder := tmp_path / "store/latest")
    assert (stored.exit_code, bool(stored.cases)) == (2, has_cases)
    assert all((folder / case.folder / "history.jsonl").exists() for case in stored.cases)
    assert [part for part in ("UNKNOWN", where[-1], stored.tally, stored.folder) if part not in done.stdout] == []
    until(lambda: not processes_in(tmp_path), "every process has ended")
