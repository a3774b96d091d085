"""Seven locks against six entry points, on real processes. Only the correct lock is green.

Every lock gets the same command. The cells mostly wait, so the selected ones run a few at a time.
"""

import json
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.fencepost.typed import fencepost

#: The bugs of `small_server.py`, each with the checks of which one must report it. The slowest come first.
LOCKS = {
    "never-serves-again": {"available", "recovery"},
    "correct": set(),
    "never-expires": {"available"},
    "forgets-at-restart": {"mutual-exclusion"},
    "forgets-at-failover": {"mutual-exclusion"},
    "repeats-token": {"fencing"},
    "always-grants": {"mutual-exclusion"},
}
ENTRY_POINTS = {
    "fuzz": "fencepost fuzz small_lock --seeds 1..2 --jobs 1",
    "test": "fencepost test small_lock -x --jobs 2 -k holder-killed -k cluster.kill.leader -k cluster.restart-all",
    "run": "fencepost run starter.yaml --stop-at-first",
    "suite": "fencepost suite starter.yaml",
    "audit": "fencepost audit starter.yaml --suite-only --strict --subject small_server.py --out audit",
    "pytest": "pytest test_small.py -o fencepost_store=store",
}
IN_CI = ("correct", "run"), ("forgets-at-failover", "run"), ("forgets-at-restart", "pytest"), ("never-expires", "suite")
CELLS_AT_ONCE = 6
CELL_S_MAX = 600


def project(folder, lock):
    """Write what the lock's team would have: a server, an adapter, the starter scenario and a test."""
    for file in Path(__file__).parent.glob("small_*.py"):
        shutil.copy(file, folder)
    (folder / "bug").write_text(lock)
    fencepost("new", "scenario", "starter", cwd=folder)
    (folder / "test_small.py").write_text("def test_lock(fencepost_lock):\n    fencepost_lock('small_lock.py')\n")
    return folder


def enter(folder, entry_point):
    """Return the command's exit code, its output, and the checks that its runs violated."""
    command = ["timeout", "--foreground", str(CELL_S_MAX), sys.executable, "-m", *ENTRY_POINTS[entry_point].split()]
    process = subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    with process, (folder / "output").open("w", buffering=1) as output:
        for line in process.stdout:
            output.write(line)
            if "Ctrl-C skips this" in line:  # shrinking takes minutes, and changes no verdict
                process.send_signal(signal.SIGINT)
    code = process.returncode
    claims = [pair for file in folder.rglob("results.json") for pair in json.loads(file.read_text())["claims"].items()]
    return code, (folder / "output").read_text(), {name for name, claim in claims if claim["verdict"] == "invalid"}


@pytest.fixture(scope="module")
def cells(request, tmp_path_factory):
    selected = (item.callspec.params for item in request.session.items if item.path == request.path)
    pool = ThreadPoolExecutor(CELLS_AT_ONCE)
    yield {
        (lock, entry): pool.submit(enter, project(tmp_path_factory.mktemp(f"{lock}-{entry}"), lock), entry)
        for lock, entry in ((cell["lock"], cell["entry_point"]) for cell in selected)
    }
    pool.shutdown(cancel_futures=True)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.release
@pytest.mark.xdist_group("table of locks")
@pytest.mark.parametrize(
    ("lock", "entry_point"),
    [
        pytest.param(lock, entry, marks=[pytest.mark.smoke] if (lock, entry) in IN_CI else [])
        for entry in ENTRY_POINTS
        for lock in LOCKS
    ],
)
def test_only_the_correct_lock_is_green(cells, lock, entry_point):
    code, output, violated = cells[lock, entry_point].result()
    assert code == (0 if lock == "correct" else 1), output
    assert violated & LOCKS[lock] or violated == LOCKS[lock], output
