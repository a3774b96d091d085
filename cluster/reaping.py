"""Kills the nodes if the harness dies, however it dies.

SIGKILL to the harness or its process group allows no clean-up. A small process in its own session therefore reads a
pipe that only the harness writes to. When the kernel closes the pipe, the reaper kills all registered nodes, including
stopped ones, and exits. To find nodes that were not registered yet, and the nodes' children, it also searches every
process's environment for the run's marker.

Run as `python -m cluster.reaping MARK [MODULE ARGUMENT...]`. It prints "ready", then reads "PID START" lines. A final
"done" means that the harness stopped its nodes itself. Otherwise the `main` of MODULE cleans up further.

Every run starts one, so this module is outside `cluster.places`, which is slow to import.
"""

from __future__ import annotations

import contextlib
import importlib
import signal
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import psutil

from cluster.process_identity import identify

#: The environment variable that marks the processes of one place.
MARK_VARIABLE = "FENCEPOST_PLACE"

#: Sweep repeatedly, because a forked child has its parent's environment until it calls exec.
SWEEPS_AFTER_CRASH = 3
SWEEP_INTERVAL_S = 0.2

DONE = "done"


def kill_marked(variable: str, mark: str) -> int:
    """Kill every process whose environment, which children inherit, has a marker that starts so. Return the count."""
    marked = [process for process in _suspects(mark) if _has_marker(process, variable, mark)]
    for process in marked:
        _kill(process)
    return len(marked)


def _suspects(mark: str) -> Iterator[psutil.Process]:
    """Yield the processes whose raw environment contains `mark`; off Linux, all processes.

    Parsing every environment is too slow when hundreds of clients exit.
    """
    for pid in psutil.pids():
        with contextlib.suppress(psutil.Error, OSError):
            if not psutil.LINUX or mark.encode() in Path(f"/proc/{pid}/environ").read_bytes():
                yield psutil.Process(pid)


def _has_marker(process: psutil.Process, variable: str, mark: str) -> bool:
    try:
        return process.environ().get(variable, "").startswith(mark)
    except (psutil.Error, OSError):
        return False


def _kill(process: psutil.Process) -> None:
    with contextlib.suppress(psutil.Error):
        process.kill()


def reap(mark: str) -> bool:
    """Wait for the harness to exit, then kill its processes. Return whether the harness had shut down cleanly."""
    # Survive signals sent to the harness's process group, terminal or user.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    print("ready", flush=True)
    starts: dict[int, str] = {}
    done = False
    for line in sys.stdin:
        if done := line.strip() == DONE:
            break
        pid, _, start = line.partition(" ")
        starts[int(pid)] = start.strip()
    kill_all(starts, mark, 1 if done else SWEEPS_AFTER_CRASH)
    return done


def kill_all(starts: Mapping[int, str], mark: str, sweeps: int = 1) -> None:
    """Kill the processes with these PIDs and start times, their descendants, and the marked ones."""
    for process in filter(None, map(identify, starts, starts.values())):
        # Descendants first: one that has replaced its environment can be found only through its parent.
        with contextlib.suppress(psutil.Error):
            for descendant in process.children(recursive=True):
                _kill(descendant)
        _kill(process)
    for sweep in range(sweeps):
        if sweep > 0:
            time.sleep(SWEEP_INTERVAL_S)
        kill_marked(MARK_VARIABLE, mark)


if __name__ == "__main__":
    if not reap(sys.argv[1]) and sys.argv[2:]:
        importlib.import_module(sys.argv[2]).main(*sys.argv[3:])
