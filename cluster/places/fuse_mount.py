"""Mounts the faulty FUSE file system over nodes' data directories, and removes it again.

The backing files are in the directory `behind`, next to the mount point, and replace it after unmounting.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import shutil
import signal
import stat
import subprocess
import urllib.parse
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cluster.errors import PlaceError
from cluster.faulty.power import Activity, Keeps, Loss, Trap
from cluster.places import host_maintenance_script
from cluster.places.networks import privileges as namespaces
from cluster.places.networks.async_process import PipedProcess, start_piped_process
from cluster.places.ownership_markers import Harness, environment
from cluster.systems.base import python_here

FUSE_TYPE = "fuse.fencepost"
BACKING_DIRECTORY = "behind"
#: Holds the files whose removal a power failure can still undo.
REMOVED_DIRECTORY = "removed"
#: The argument of the FUSE process for a disk with a container's volumes.
VOLUMES = "volumes"
FUSE_CONFIGURATION = Path("/etc/fuse.conf")

#: Starting an interpreter takes 0.1 s here; on a loaded machine more.
START_BUDGET_S = 20.0
STEP_BUDGET_S = 5.0

#: The CAP_SYS_ADMIN bit in `/proc/self/status`.
SYS_ADMIN = 1 << 21


def unsupported(*, hosts: bool = False) -> str | None:
    """Return why FUSE mounts are unavailable, with a remedy, or None if they work. With `hosts`, mounts inside
    namespaced hosts are sufficient."""
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        return "/dev/fuse can't be opened: sudo modprobe fuse; sudo chmod a+rw /dev/fuse"
    rights = _privileges()
    if rights["CapEff"] & SYS_ADMIN:
        return None
    if hosts and namespaces.unsupported() is None:
        return None
    if (helper := shutil.which("fusermount3")) is None:
        return "fusermount3 is missing: apt-get install fuse3"
    if not os.stat(helper).st_mode & stat.S_ISUID or rights["NoNewPrivs"] or not rights["CapBnd"] & SYS_ADMIN:
        return f"this user may not mount: {helper} must be setuid root (chmod u+s), and a container needs SYS_ADMIN"
    return None


def unsupported_for_volumes() -> str | None:
    """Return why containers, whose users differ from this one, cannot use a FUSE mount; None if they can."""
    if (problem := unsupported()) is not None or os.geteuid() == 0:
        return problem
    with contextlib.suppress(OSError):
        if "user_allow_other" in map(str.strip, FUSE_CONFIGURATION.read_text(errors="replace").splitlines()):
            return None
    remedy = f"echo user_allow_other | sudo tee -a {FUSE_CONFIGURATION}"
    return f"containers may not use this user's FUSE mounts: {remedy}"


def _privileges() -> dict[str, int]:
    """Return this process's capability sets and NoNewPrivs flag."""
    lines = (line.partition(":") for line in Path("/proc/self/status").read_text().splitlines())
    return {name: int(value, 16) for name, _, value in lines if name in {"CapEff", "CapBnd", "NoNewPrivs"}}


class Mount:
    """A FUSE mount over one node's data directory. It is a `cluster.places.base.MountedDisk`.

    Only the user who mounted it has access; even root is refused. With `volumes` every user has, and the files are
    deleted at the end. The argument `start` is the function that spawns the FUSE process, and `options`, such as user
    and group, are passed to it.
    """

    def __init__(
        self,
        data: Path,
        control: Path,
        *,
        start: Callable[..., Awaitable[PipedProcess]] = start_piped_process,
        volumes: bool = False,
        **options: Any,
    ) -> None:
        self._data = data
        self._control = control
        self._start = start
        self._volumes = volumes
        self._begun = False
        self._options = options
        self._process: PipedProcess | None = None
        self._log = data.parent / "mount.log"
        self._lock = asyncio.Lock()
        #: What the latest kill has lost.
        self.lost = Loss()

    async def start(self, run: Path) -> None:
        """Mount the FUSE file system over the data directory, keeping its files. `run` is the run directory."""
        behind = self._data.parent / BACKING_DIRECTORY
        self._data.rename(behind)
        for folder in (self._data, self._data.parent / REMOVED_DIRECTORY):
            folder.mkdir(exist_ok=True)
            if "user" in self._options:
                os.chown(folder, self._options["user"], self._options["group"])
        name = urllib.parse.quote(str(Harness.this()), safe="")
        python = python_here()
        with self._log.open("ab") as log:
            self._process = await self._start(
                *(*python.command, "cluster.fuse_disk", str(self._control), str(behind), str(self._data), name),
                *([VOLUMES] if self._volumes else []),
                stderr=log,
                env={**os.environ, **python.env, **environment(run)},
                start_new_session=True,
                **self._options,
            )
        line = await self._line(START_BUDGET_S)
        if line != "ready":
            await self.end()
            log_lines = self._log.read_text(errors="replace").strip().splitlines() or ["FUSE printed no error"]
            # Prefer FUSE's own message to the error number that follows it.
            why = next((line for line in log_lines if line.startswith("fuse")), log_lines[-1])
            raise PlaceError(f"{self._data} could not be mounted: {why}")

    async def settle(self) -> None:
        """Make the present files durable, as those are with which a node is installed."""
        await self._ask("settle")

    async def begin_run(self) -> None:
        if not self._volumes and not self._begun:
            await self.settle()  # a system module installs its server without syncs, to save time
        self._begun = True
        await self._ask("begin_run")

    async def watch(self, trap: Trap | None) -> None:
        await self._ask("watch", trap)

    async def activity(self) -> Activity:
        return Activity(*await self._ask("activity"))

    async def written_elsewhere(self) -> list[str]:
        return []  # a system module declares that its server keeps everything in the data directory

    async def cut(self, keeps: Keeps) -> None:
        await self._ask("cut", keeps)

    async def lose(self) -> int:
        """Report that the node has been killed. Return the bytes lost, if the power is cut or the disk is volatile."""
        self.lost = Loss(*await self._ask("lose"))
        return sum(self.lost)

    async def _ask(self, *request: object) -> Any:
        # A cancelled request would leave its reply for the next one.
        return await asyncio.shield(self._exchange(json.dumps(request)))

    async def _exchange(self, request: str) -> Any:
        async with self._lock:
            if self._process is None:
                raise PlaceError(f"{self._data} is not mounted")
            try:
                self._process.writer.write(request.encode() + b"\n")
                await self._process.writer.drain()
            except OSError as problem:
                raise PlaceError(f"the FUSE process for {self._data} has exited: {problem}") from problem
            if not (line := await self._line(STEP_BUDGET_S)):
                raise PlaceError(f"the FUSE process for {self._data} did not respond")
        if "error" in (reply := json.loads(line)):
            raise PlaceError(f"the FUSE process for {self._data} failed: {reply['error']}")
        return reply["answer"]

    async def _line(self, budget_s: float) -> str:
        assert self._process is not None
        try:
            async with asyncio.timeout(budget_s):
                return (await self._process.reader.readline()).decode().strip()
        except OSError:  # includes TimeoutError
            return ""

    async def end(self) -> None:
        """Unmount and restore the files. Idempotent."""
        if self._process is None:
            return
        process, self._process = self._process, None
        process.writer.close()
        try:
            async with asyncio.timeout(STEP_BUDGET_S):
                await process.wait()
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)
            await process.wait()
        await asyncio.to_thread(restore, self._data)


def restore(data: Path) -> None:
    """Unmount `data` if it is mounted, and restore its files. Raises PlaceError."""
    behind = data.parent / BACKING_DIRECTORY
    if data in {mounted.point for mounted in mounts()}:
        unmount(data)
        if data in {mounted.point for mounted in mounts()}:
            raise PlaceError(f"{data} could not be unmounted: run `fusermount3 -uz {data}`, or `umount -l` as root")
    shutil.rmtree(data.parent / REMOVED_DIRECTORY, ignore_errors=True)
    try:
        # Replace the empty mount point atomically, so that a kill never leaves it missing and concurrent restores are
        # safe.
        behind.rename(data)
    except FileNotFoundError:
        return  # already restored
    except OSError as problem:
        raise PlaceError(f"the files of {data} could not be moved back from {behind}: {problem}") from problem


def unmount(point: Path) -> None:
    """Unmount lazily, which works even if the mount is busy or its process is dead."""
    commands = [["fusermount3", "-u", "-z", str(point)], ["umount", "-l", str(point)]]
    for command in commands:
        if shutil.which(command[0]) and subprocess.run(command, capture_output=True, check=False).returncode == 0:
            return


@dataclass(frozen=True, slots=True)
class Mounted:
    point: Path
    harness: Harness | None

    @property
    def run(self) -> Path:
        """The run directory."""
        return self.point.parents[2]


def mounts() -> list[Mounted]:
    """Return the mounts of all runs on this machine."""
    try:
        listed = host_maintenance_script.mounts()
    except OSError:  # not Linux
        return []
    return [
        Mounted(Path(point), Harness.parse(urllib.parse.unquote(source)))
        for point, kind, source in listed
        if kind.replace("fuseblk.", "fuse.") == FUSE_TYPE
    ]
