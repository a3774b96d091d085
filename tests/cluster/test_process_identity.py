"""Telling processes apart by number and start, whatever happens to the wall clock."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from cluster.process_identity import identify, is_start, start_of
from tests.needed import needs


def test_a_number_that_was_used_again_is_another_process() -> None:
    own, start = psutil.Process(), start_of(os.getpid())
    ticks, _, boot = start.partition("@")
    assert identify(own.pid, start) == own
    assert identify(own.pid, f"{int(ticks) - 1}@{boot}") is None
    assert identify(own.pid, f"{ticks}@another-boot") is None
    finished = subprocess.Popen(["/bin/true"])
    start = start_of(finished.pid)
    finished.wait()
    assert identify(finished.pid, start) is None


def test_what_earlier_releases_wrote_down_is_understood() -> None:
    own = psutil.Process()
    assert identify(own.pid, repr(own.create_time())) == own
    assert identify(own.pid, repr(own.create_time() - 60)) is None


@pytest.mark.parametrize(
    ("text", "good"), [("1.5", True), ("12@boot", True), ("x", False), ("", False), ("12@", False), ("x@boot", False)]
)
def test_other_text_is_no_start(text: str, good: bool) -> None:
    assert is_start(text) is good


@pytest.mark.live
@pytest.mark.slow
@needs(None if os.geteuid() == 0 else "only root may mount")
@pytest.mark.parametrize("step_s", [-3600, 5, 86_400])
def test_a_step_of_the_wall_clock_changes_nothing(tmp_path: Path, step_s: int) -> None:
    """The kernel computes `btime` of /proc/stat from the wall clock's time; so a step moves it, for who looks later."""
    lines = Path("/proc/stat").read_text().splitlines()
    moved = [f"btime {int(line.split()[1]) + step_s}" if line.startswith("btime") else line for line in lines]
    (tmp_path / "stat").write_text("\n".join(moved) + "\n")
    look = (
        "import sys, psutil; from cluster.places.ownership_markers import Harness;"
        " print(psutil.boot_time(), Harness.parse(sys.argv[1]).alive())"
    )
    from cluster.places.ownership_markers import Harness

    script = 'mount --bind "$1" /proc/stat && exec "$2" -c "$3" "$4"'
    arguments = [str(tmp_path / "stat"), sys.executable, look, str(Harness.this())]
    told = subprocess.run(
        ["unshare", "--mount", "sh", "-c", script, "sh", *arguments], capture_output=True, text=True, check=True
    )
    assert told.stdout.split() == [str(psutil.boot_time() + step_s), "True"]
