"""Short time slices, as the kernel reports them."""

import platform
import re
import subprocess
import sys

import pytest

from cluster.places.processes import time_slices
from tests.compatibility.commands import ROOT

PROGRAM = """
import os, subprocess
from fencepost.runs import event_loop
def show(): subprocess.run(["grep", "-E", "^(se.slice|prio|policy) ", "/proc/self/sched"], check=True)
os.nice(3)
os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
show()
with event_loop.responsive(): show()
show()
"""


@pytest.mark.skipif(tuple(map(int, re.findall(r"\d+", platform.release())[:2])) < (6, 12), reason="needs Linux 6.12")
def test_the_processes_of_a_test_get_short_slices_and_keep_their_priority():
    output = subprocess.run(
        [sys.executable, "-c", PROGRAM], cwd=ROOT, capture_output=True, text=True, check=True
    ).stdout
    rows = [(name, int(value)) for name, value in re.findall(r"(\S+) +: +(\d+)", output)]
    before, inside, after = (dict(rows[start : start + 3]) for start in (0, 3, 6))
    assert inside == before | {"se.slice": time_slices.SLICE_NS}
    assert after == before
    assert before["se.slice"] > time_slices.SLICE_NS
