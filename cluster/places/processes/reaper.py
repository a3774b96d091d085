"""Kills the nodes if the harness dies, however it dies.

SIGKILL to the harness or its process group allows no clean-up. A small process in its own session therefore reads a
pipe that only the harness writes to. When the kernel closes the pipe, the reaper kills all registered nodes, including
stopped ones, and exits. To find nodes that were not registered yet, and the nodes' children, it also searches every
process's environment for the run's marker.

Run as `python -m cluster.places.processes.reaper MARK`. It prints "ready", then reads "PID START" lines. A final "done"
means that the harness stopped its nodes itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import psutil

from cluster.places.processes.process_identity import identify, start_of

#: The environment variable that marks the processes of one place.
MARK_VARIABLE = "FENCEPOST_PLACE"

#: Sweep repeatedly, because a forked child has its parent's environment until it calls exec.
SWEEPS_AFTER_CRASH = 3
SWEEP_INTERVAL_S = 0.2

#: Starting an interpreter takes 0.1 s here; on a loaded machine more.
START_BUDGET_S = 20.0
STOP_BUDGET_S = 5.0

_DONE = "done"


class Reaper:
    """Starts the reaper process and registers processes with it."""

    def __init__(self, module: str = "cluster.places.processes.reaper", *arguments: str) -> None:
        """Prepare to run the reaper program `module`, with the arguments `mark` (a random ID) and then `arguments`."""
        self.mark = uuid.uuid4().hex
        self._command = [module, self.mark, *arguments]
        self._process: subprocess.Popen[bytes] | None = None

    async def start(self) -> None:
        """Start the reaper and wait until it is ready. Raises OSError."""
        argv = [sys.executable, "-P", "-m", *self._command]
        root = str(Path(__file__).parents[3])  # where `cluster` is imported from, installed or not
        path = os.pathsep.join(filter(None, [root, os.environ.get("PYTHONPATH")]))
        self._process = subprocess.Popen(  # noqa: ASYNC220 (a fork; asyncio's own pipes would be closed with the loop)
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={**os.environ, "PYTHONPATH": path},
            start_new_session=True,
        )
        assert self._process.stdout is not None
        try:
            line = await asyncio.wait_for(asyncio.to_thread(self._process.stdout.readline), START_BUDGET_S)
        except TimeoutError:
            line = b""
        if line.strip() != b"ready":
            self._process.kill()
            raise OSError(f"{' '.join(argv)} did not start within {START_BUDGET_S:g}s")

    def watch(self, process: psutil.Process) -> None:
        """Have `process` killed if the harness dies."""
        assert self._process is not None
        assert self._process.stdin is not None
        self._process.stdin.write(f"{process.pid} {start_of(process.pid)}\n".encode())
        self._process.stdin.flush()

    async def stop(self) -> None:
        """Stop the reaper, which first kills any watched process that is still alive."""
        if self._process is None:
            return
        process, self._process = self._process, None
        assert process.stdin is not None
        assert process.stdout is not None
        with contextlib.suppress(OSError):
            process.stdin.write(f"{_DONE}\n".encode())
            process.stdin.close()
        try:
            await asyncio.to_thread(process.wait, STOP_BUDGET_S)
        except subprocess.TimeoutExpired:
            process.kill()
            await asyncio.to_thread(process.wait)
        process.stdout.close()


def kill_marked(variable: str, mark: str) -> int:
    """Kill every process with the marker in its environment, which children inherit. Return the count."""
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
        return process.environ().get(variable) == mark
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
    watched: dict[int, psutil.Process] = {}
    done = False
    for line in sys.stdin:
        if done := line.strip() == _DONE:
            break
        pid, _, start = line.partition(" ")
        process = identify(int(pid), start.strip())
        if process is not None:
            watched[process.pid] = process
    # Looking for descendants reads all of /proc, and most of a test's hundreds of clients have long ended.
    for process in filter(psutil.Process.is_running, watched.values()):
        # Descendants first: one that has replaced its environment can be found only through its parent.
        with contextlib.suppress(psutil.Error):
            for descendant in process.children(recursive=True):
                _kill(descendant)
        _kill(process)
    for sweep in range(1 if done else SWEEPS_AFTER_CRASH):
        if sweep > 0:
            time.sleep(SWEEP_INTERVAL_S)
        kill_marked(MARK_VARIABLE, mark)
    return done


if __name__ == "__main__":
    reap(sys.argv[1])
