"""Controls a node that is a systemd unit, which `host_maintenance_script.borrow` has prepared for the run.

The agent's child is `systemctl start --wait`, which lasts as long as the unit does, whatever its `Type=`. Faults go to
the processes in the unit's control group.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psutil

from cluster.address import Address
from cluster.places import host_maintenance_script as script
from cluster.places.processes.node_log import TAIL_LINES, NodeLog
from cluster.places.processes.node_process import NodeProcess

#: Where systemd's hierarchy is mounted with cgroup v2, and with v1.
HIERARCHIES = ("/sys/fs/cgroup", "/sys/fs/cgroup/systemd")
#: How long a start waits for the unit's first process, so that an early kill finds it.
SPAWN_BUDGET_S = 3.0
POLL_S = 0.02
#: How long the end of a run waits for the journal's last lines, which never reach the log if they are part of a flood.
JOURNAL_BUDGET_S = 3.0


class UnitProcess(NodeProcess):
    def __init__(self, node: str, log: NodeLog, unit: str, serves: Address) -> None:
        super().__init__(node, log, serves=serves)
        self._unit = unit
        self._group = ""
        self._query: tuple[str, ...] = ()
        self._journal: asyncio.subprocess.Process | None = None

    async def _begin(self, started: Callable[[psutil.Process], object] | None, *argv: str, **options: Any) -> None:
        if self._journal is None:
            self._query = "-u", self._unit, "--all", "--quiet", "--output=cat", f"--since=@{time.time():.6f}"
            follow = "journalctl", *self._query, "--follow", "--no-tail"
            self._journal = await asyncio.create_subprocess_exec(*follow, **options)
        await super()._begin(started, *argv, **options)
        deadline = time.monotonic() + SPAWN_BUDGET_S
        while not self.members() and self.live_pid is not None and time.monotonic() < deadline:
            await asyncio.sleep(POLL_S)

    async def await_journal(self) -> None:
        """Wait until the log has the unit's latest lines. journald notifies its followers only after a delay."""
        if self._journal is None:
            return
        journal = await asyncio.to_thread(script.output_of, "journalctl", *self._query, budget_s=JOURNAL_BUDGET_S)
        latest = "".join((journal or "").splitlines(keepends=True)[-TAIL_LINES:]).encode()
        deadline = time.monotonic() + JOURNAL_BUDGET_S
        while latest not in self.log.read(0)[0] and time.monotonic() < deadline:
            await asyncio.sleep(POLL_S)

    def members(self) -> list[int]:
        # A stopped unit has no group, and the empty name would stand for every process of the host.
        self._group = self._group or script.properties(self._unit).get("ControlGroup", "")
        started = {}
        for root in HIERARCHIES if self._group else ():
            for group, _, _ in os.walk(root + self._group):
                with contextlib.suppress(OSError):
                    for pid in map(int, Path(group, "cgroup.procs").read_text().split()):
                        with contextlib.suppress(psutil.Error):
                            started[pid] = psutil.Process(pid).create_time(), pid
        return sorted(started, key=started.__getitem__)

    def _server_pid(self) -> int:
        return next(iter(self.members()), super()._server_pid())

    def _is_stopped(self, status: str) -> bool:
        with contextlib.suppress(psutil.Error):
            status = psutil.Process(self._server_pid()).status()
        return super()._is_stopped(status)

    def signal(self, number: signal.Signals) -> None:
        if number is not signal.SIGTERM:
            for pid in self.members():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
        if number in (signal.SIGTERM, signal.SIGKILL):  # this runs `ExecStop=`, and ends `RemainAfterExit=`
            script.call(*script.STOP_ALONE, "--no-block", self._unit)

    def _exit_code(self) -> int | None:
        if super()._exit_code() is None:
            return None
        ended = script.properties(self._unit)
        status = int(ended.get("ExecMainStatus", 0))
        return status if ended.get("ExecMainCode") == str(os.CLD_EXITED) else -status

    def abandon(self) -> None:
        super().abandon()
        if self._journal is not None and self._journal.returncode is None:
            self._journal.kill()
