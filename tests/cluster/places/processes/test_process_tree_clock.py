"""Clock faults and pauses reach every process of a node."""

from __future__ import annotations

import os
import subprocess
import sys
import time

import psutil
import pytest

from cluster.places.processes import vdso_clock
from cluster.places.processes.node_log import NodeLog
from cluster.places.processes.node_process import NodeProcess
from cluster.places.processes.process_tree_clock import TreeClock
from cluster.systems.base import Launch
from tests.patience import eventually

HOUR_NS = 3600 * 10**9

#: The youngest process answers each line with its time.
FORKING = """
import os, sys, time
for line in sys.stdin:
    if line == "fork\\n" and os.fork():
        os.wait()
        break
    print(time.time_ns(), flush=True)
"""


@pytest.mark.skipif(not vdso_clock.supported(), reason="needs Linux on x86-64 or arm64")
def test_children_forked_before_and_during_a_fault_are_shifted_and_healed():
    with subprocess.Popen([sys.executable, "-c", FORKING], stdin=-1, stdout=-1, text=True) as process:

        def hours_ahead(command):
            print(command, file=process.stdin, flush=True)
            return round((int(process.stdout.readline()) - time.time_ns()) / HOUR_NS)

        clock, observer = TreeClock(process.pid), TreeClock(process.pid)
        assert hours_ahead("fork") == observer.offset().offset_ns == 0
        clock.shift(HOUR_NS)
        assert hours_ahead("time") == hours_ahead("fork") == 1
        clock.shift(-3 * HOUR_NS)
        assert hours_ahead("time") == observer.offset().offset_ns / HOUR_NS == -2
        clock.reset()
        assert hours_ahead("time") == observer.offset().offset_ns == 0


async def test_a_pause_reaches_a_child_in_its_own_session(tmp_path):
    log = NodeLog(tmp_path / "log")
    node = NodeProcess("n1", log)
    await node.start(lambda: Launch(["sh", "-c", "setsid sh -c 'echo $$; exec sleep 600' & wait"]), os.environ)
    await eventually(log.path.read_text, "the child starts")
    child = psutil.Process(int(log.path.read_text()))
    try:
        await node.pause()
        await eventually(lambda: child.status() == psutil.STATUS_STOPPED, "the child is paused")
        await node.resume()
        await eventually(lambda: child.status() != psutil.STATUS_STOPPED, "the child resumes")
    finally:
        child.kill()
        await node.kill()
