"""Processes that check or simulate end with the one that started them, also when that is killed."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S

FORKED = """
import os, signal, time
from checker.parallel import in_processes

def work(victim):
    if victim:
        os.kill(victim, signal.SIGKILL)
    time.sleep(600)

in_processes(work, [(0,), (os.getpid(),)], 2)
"""

SPAWNED = """
import os, signal, time
from fencepost.workers import worker_pools

pool = worker_pools.named(None, 2).open()
for future in [pool.submit(os.getpid), pool.submit(time.sleep, 0.0)]:
    future.result()
pool.submit(time.sleep, 600)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.parametrize("program", [FORKED, SPAWNED])
def test_workers_end_with_a_parent_that_is_killed(program: str) -> None:
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) as parent:
        # This ends when nobody has the pipe open any more.
        assert parent.communicate(timeout=PATIENCE_S) == (b"", None)
        assert parent.returncode == -9
