"""Runs one search, or one scenario with faults on a timer, as a user would."""

from __future__ import annotations

import contextlib
import math
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import psutil

from bench.switched_bugs.hits import HitLogs
from bench.switched_bugs.service import Service

CORRECT = "correct"
POLL_S = 1


@dataclass(frozen=True)
class Trial:
    """`python` is the interpreter whose Fencepost is measured. Without `clusters`, a search gets as many as fit."""

    service: Service
    bug: str
    seed: int
    seconds: float
    on_timer: bool = False
    cpu_s: float = math.inf
    clusters: int | None = 1
    python: str = sys.executable

    def command(self) -> list[str]:
        if self.on_timer:
            arguments = ["run", "timer.yaml", f"--time-limit={self.seconds:g}s", "--stop-at-first"]
        else:
            arguments = ["fuzz", self.service.adapter, f"--for={self.seconds:g}s"]
            arguments += [f"--jobs={self.clusters}"] if self.clusters else []
        return [self.python, "-m", "fencepost", *arguments, f"--seed={self.seed}"]


@dataclass(frozen=True)
class Measurement:
    """Times are from the start of the command. `cpu_s` is that of the whole machine."""

    hits: dict[str, list[float]]
    reported_s: float | None
    exit_code: int
    seconds: float
    cpu_s: float


def _cpu_s() -> float:
    times = psutil.cpu_times()
    return times.user + times.nice + times.system + times.softirq


def measure(trial: Trial, folder: Path) -> Measurement:
    """Run a trial in a new directory, which keeps its output and its store."""
    shutil.copytree(trial.service.project, folder)
    output = folder / "output.txt"
    began_s, began_cpu_s = time.monotonic(), _cpu_s()

    def has_report() -> bool:
        return re.search(r"^(FAIL|INVALID)\b", output.read_text(errors="replace"), re.MULTILINE) is not None

    with HitLogs() as logs, output.open("wb") as file:
        variables = os.environ | {"BUG": trial.bug, "RECORDER": logs.recorder}
        variables.update(trial.service.misconfigurations.get(trial.bug, {}))
        # In a session of its own, so that Ctrl-C reaches it once. A second signal would cut its clean-up short.
        process = subprocess.Popen(
            trial.command(), cwd=folder, env=variables, stdout=file, stderr=file, start_new_session=True
        )
        try:
            while process.poll() is None and not has_report() and _cpu_s() - began_cpu_s < trial.cpu_s:
                logs.open_new()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(POLL_S)
            seconds, cpu_s = time.monotonic() - began_s, _cpu_s() - began_cpu_s
        finally:
            process.send_signal(signal.SIGINT)
            process.wait()
        hits = logs.read(began_s, folder)
        return Measurement(hits, seconds if has_report() else None, process.returncode, seconds, cpu_s)
