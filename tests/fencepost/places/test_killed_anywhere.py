"""A harness that is killed at any moment leaves nothing at the place local: the kernel ends what it has made."""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from pathlib import Path

import psutil
import pytest

from cluster.places.ownership_markers import FOLDER_VARIABLE
from tests import ordinary_user
from tests.ordinary_user import ROOT

pytestmark = [pytest.mark.live, pytest.mark.slow]

SCENARIO = """
nodes: 3
time_limit: 60s
workload: {kind: mutex, clients: 3, keys: 2, rate: 50/s, lease: 1s, hold: 5ms..20ms}
nemesis:
  - {fault: partition, shape: one, every: 1s, for: 500ms}
  - {fault: delay, target: leader, delay: 5ms..10ms, at: 1s, for: 50s}
"""
#: Until then a run has begun its faults, on a quiet machine.
MOMENT_S_MAX = 4.0
#: For the kernel, on a busy machine too.
GONE_S = 1.0


def left(folder: Path) -> list[str]:
    """Processes that bear the run's folder, and interfaces and mounts of this machine that name it or us."""
    found = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error, OSError):
            living = process.status() != psutil.STATUS_ZOMBIE
            if living and process.environ().get(FOLDER_VARIABLE, "").startswith(str(folder)):
                found.append(f"{process.pid} {' '.join(process.cmdline())}")
    found += [name for name in os.listdir("/sys/class/net") if name.startswith(("hosts", "to-"))]
    return found + [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(folder) in line]


@pytest.mark.parametrize("share", [0.25, 0.5, 0.75, 1.0])
def test_a_second_later_nothing_is_left(share: float) -> None:
    moment_s = share * MOMENT_S_MAX
    with ordinary_user.folder() as folder:
        (folder / "s.yaml").write_text(SCENARIO)
        command = [*ordinary_user.python(), str(ROOT / ".venv" / "bin" / "fencepost"), "run", "s.yaml"]
        run = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(moment_s)
        assert run.poll() is None
        run.kill()
        run.wait()
        time.sleep(GONE_S)
        assert left(folder) == [], f"killed after {moment_s:.2f} s"
