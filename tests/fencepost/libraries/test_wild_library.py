"""A library that hangs, crashes, forks, prints and ignores signals harms neither its run nor the machine."""

import json
from pathlib import Path

import psutil
import pytest

from tests.fencepost.typed_apart import fencepost
from tests.patience import STRETCHES, until

pytestmark = [pytest.mark.live, pytest.mark.slow]

ADAPTER = Path(__file__).with_name("wild_library.py")
SCENARIO = """
library: wild_library
time_limit: 6s
workload: {kind: worker, clients: 5, keys: 5, rate: 50/s, lease: 1s, hold: 10ms, timeout: 500ms}
"""


def test_a_wild_library_harms_neither_the_run_nor_the_machine(tmp_path):
    (tmp_path / ADAPTER.name).write_text(ADAPTER.read_text())
    (tmp_path / "scenario.yaml").write_text(SCENARIO)
    unseen = {"hang", "crash", "fork", "shout", "leave"}
    for stretch in STRETCHES:
        ran = fencepost("run", "scenario.yaml", "--time-limit", f"{6 * stretch}s", "--json", cwd=tmp_path)
        run = json.loads(ran.stdout)["run"]
        assert run["failure"] is None, ran.stderr
        logs = "".join(log.read_text(errors="replace") for log in (tmp_path / run["folder"] / "clients").glob("*.log"))
        unseen = {mood for mood in unseen if f"mood {mood}" not in logs}
        if not unseen:
            break
    assert not unseen
    # What was killed is there until it has had a processor once more.
    until(lambda: not any(str(tmp_path) in marks(one) for one in psutil.process_iter()), "no process is left")


def marks(process):
    """What its environment says of where it belongs."""
    try:
        return str(process.environ())
    except (psutil.Error, OSError):
        return ""
