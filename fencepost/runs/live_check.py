"""Checks a history while it is recorded, so that a run can stop at the first violation.

In simulated time each event is checked in-process, so the same seed stops at the same event. In real time a subprocess
follows the growing history file (`checker.live.tail_checker`), so checking does not slow the run.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

import msgspec

from checker.events import Event
from checker.live.safety_monitor import Alarm, Monitor
from checker.promises import Promises
from cluster.systems.base import python_here

#: How long the subprocess may take at the end to catch up with the history.
END_BUDGET_S = 10.0

#: The callback for a violation.
OnViolation = Callable[[Alarm], None]

logger = logging.getLogger(__name__)


class InProcessMonitor:
    """Checks each event synchronously. If the monitor fails, the run continues and the final check decides."""

    def __init__(self, monitor: Monitor, found: OnViolation) -> None:
        self._monitor: Monitor | None = monitor
        self._found = found

    def observe(self, event: Event) -> None:
        if self._monitor is None:
            return
        try:
            alarm = self._monitor.observe(event)
        except Exception:
            logger.exception("the live checker failed; the run continues without it")
            self._monitor = None
            return
        if alarm is not None:
            self._monitor = None
            self._found(alarm)

    def close(self) -> None:
        """Do nothing: there is no process to stop."""


class SubprocessMonitor:
    """Checks the growing history file in a subprocess, which starts at the first event."""

    def __init__(
        self,
        history: Path,
        found: OnViolation,
        *,
        clock_error: float,
        tokens_span_keys: bool,
        promises: Promises | None = None,
    ) -> None:
        self._found = found
        self._command = [str(history), "--clock-error", str(clock_error)]
        self._command += ["--tokens-span-keys"] if tokens_span_keys else []
        if promises is not None:
            self._command += ["--promises", msgspec.json.encode(promises.to_dict()).decode()]
        self._process: subprocess.Popen[bytes] | None = None
        self._listener: threading.Thread | None = None

    def observe(self, event: Event) -> None:
        """Start the checker subprocess on the first call, and ignore later calls: it reads events from the file.

        It cannot start earlier, because it reports to the running event loop.
        """
        if self._process is not None:
            return
        python = python_here()
        self._process = subprocess.Popen(
            [*python.command, "checker.live.tail_checker", *self._command],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, **python.env},
            start_new_session=True,
        )
        loop = asyncio.get_running_loop()
        self._listener = threading.Thread(target=self._listen, args=(self._process, loop), daemon=True)
        self._listener.start()

    def _listen(self, process: subprocess.Popen[bytes], loop: asyncio.AbstractEventLoop) -> None:
        assert process.stdout is not None
        assert process.stderr is not None
        output = process.stdout.readline()
        if output:
            alarm = msgspec.json.decode(output, type=Alarm)
            with contextlib.suppress(RuntimeError):  # the event loop has closed
                loop.call_soon_threadsafe(self._found, alarm)
        complaint = process.stderr.read().decode("utf-8", "replace").strip()
        if complaint:
            logger.error("the live checker failed; the run continues without it: %s", complaint.splitlines()[-1])

    def close(self) -> None:
        process = self._process
        if process is None or process.stdin is None:
            return
        with contextlib.suppress(OSError):
            process.stdin.close()
        try:
            process.wait(END_BUDGET_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
