"""Installs conda packages. `cluster.systems.conda` runs this module as a child process.

Its arguments are the directory, the install prefix, the channel, the seconds after which a download counts as stalled,
and the package specs.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import platform
import re
import sys
import threading
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import NoReturn, TypeVar

import rattler
from rattler.exceptions import SolverError
from rattler.install import InstallerReporter
from rattler.package import BuildString

from cluster.errors import PlaceError
from cluster.plurals import counted
from cluster.systems.conda import CONTAINER_PREFIX, DONE, TEMPORARY_FAILURE
from cluster.venvs.cache import publish

#: That of Debian 12, on which Fencepost's image is based.
CONTAINER_GLIBC = "2.36"
_VERSIONS_SHOWN = 8
#: The client repeats a request after a pause. The parent repeats the installation, which also covers a cut body.
_REQUEST_RETRIES = 2
_CHECKS_PER_STALL = 10
#: The channel lacks the file, refuses the login or cannot be reached at all. rattler gives the reason only as text.
_LASTING = re.compile(r"(?i)\b40[134] |could not find subdir|dns error|certificate|No space left|Permission denied")

_T = TypeVar("_T")


class _Progress(InstallerReporter):
    """Counts the packages' bytes, and prints the large packages. rattler calls it from its threads."""

    def __init__(self, sizes: Mapping[str, int]) -> None:
        self._sizes = sizes
        self._received: dict[int, int] = {}

    def on_populate_cache_start(self, operation: int, package_name: str) -> int:
        return list(self._sizes).index(package_name)

    def on_download_start(self, cache_entry: int) -> int:
        self._received[cache_entry] = 0
        return cache_entry

    def on_download_progress(self, download_idx: int, progress: int, total: int | None) -> None:
        self._received[download_idx] = progress

    def on_download_completed(self, download_idx: int) -> None:
        self._received.pop(download_idx, None)
        name, size = list(self._sizes.items())[download_idx]
        if size >= sum(self._sizes.values()) / 20:
            print(f"downloaded {name} ({size / 1e6:.0f} MB)", flush=True)

    def open_downloads(self) -> dict[int, int] | None:
        """Return the bytes that each unfinished download has received, or None if none is unfinished."""
        return dict(self._received) or None


def _bytes_in(folder: Path) -> int:
    total = 0
    for file in folder.rglob("*"):
        with contextlib.suppress(OSError):  # a finished download is renamed
            total += file.stat().st_size
    return total


async def _unless_stalled(work: Awaitable[_T], received: Callable[[], object], stall_s: float) -> _T:
    """Await `work`. Raises TimeoutError if `received` returns the same for `stall_s`, unless that is None.

    The client's own timeout limits a whole request, and so would also end a slow download.
    """
    task = asyncio.ensure_future(work)
    before, unchanged = received(), 0
    while unchanged < _CHECKS_PER_STALL:
        await asyncio.wait([task], timeout=stall_s / _CHECKS_PER_STALL)
        if task.done():
            return task.result()
        now = received()
        before, unchanged = now, unchanged + 1 if now is not None and now == before else 0
    raise TimeoutError(f"the download stalled: nothing has arrived for {stall_s:g} s")


def _virtual_packages(prefix: str) -> Sequence[rattler.GenericVirtualPackage | rattler.VirtualPackage]:
    if prefix != CONTAINER_PREFIX:
        return rattler.VirtualPackage.detect()
    return [
        rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), BuildString("0"))
        for name, version in {"__unix": "0", "__linux": "4.18", "__glibc": CONTAINER_GLIBC}.items()
    ]


async def _install(folder: Path, prefix: str, channel: str, stall_s: float, specs: Sequence[str]) -> None:
    subdir = rattler.Subdir({"x86_64": "linux-64", "arm64": "linux-aarch64"}.get(m := platform.machine(), f"linux-{m}"))
    platforms = [subdir, rattler.Subdir("noarch")]
    client = rattler.Client.default_client(max_retries=_REQUEST_RETRIES)
    index = folder.parent / "index"
    gateway = rattler.Gateway(index, client=client)
    # The gateway reports no progress, and keeps what it has fetched for the solver.
    await _unless_stalled(gateway.query([channel], platforms, specs), lambda: _bytes_in(index), stall_s)
    try:
        records = await rattler.solve([channel], specs, gateway, platforms, virtual_packages=_virtual_packages(prefix))
    except SolverError as problem:
        name = specs[0].partition("=")[0]
        found = await gateway.query([channel], platforms, [name], recursive=False)
        newest = sorted({record.version for records in found for record in records})[-_VERSIONS_SHOWN:]
        offer = (
            f"the newest versions of {name} are {', '.join(map(str, newest))}"
            if newest
            else f"there is no package {name}"
        )
        raise PlaceError(f"{str(problem).strip()}\nOn conda-forge {offer}") from problem

    sizes = {record.name.normalized: record.size or 0 for record in records}
    print(f"{counted(len(records), 'package')}, {sum(sizes.values()) / 1e6:.0f} MB", flush=True)
    progress = _Progress(sizes)  # type: ignore[abstract]  # the other callbacks default to no-ops
    installing = rattler.install(
        records,
        folder,
        cache_dir=folder.parent / "packages",
        platform=subdir,
        client=client,
        reporter=progress,
        alternative_target_prefix=prefix,
    )
    await _unless_stalled(installing, progress.open_downloads, stall_s)
    publish(folder / DONE, json.dumps({record.name.normalized: str(record.version) for record in records}))


def _exit_with_parent() -> NoReturn:
    """Wait for the end of the input. The parent's lock on the directory ends at the same time."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


async def _main(folder: str, prefix: str, channel: str, stall_s: str, *specs: str) -> NoReturn:
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    status = 0
    try:
        await _install(Path(folder), prefix, channel, float(stall_s), specs)
    except Exception as error:  # rattler's exceptions have no common base class
        print(str(error) or type(error).__name__, file=sys.stderr, flush=True)
        is_lasting = isinstance(error, PlaceError) or _LASTING.search(str(error))
        status = 1 if is_lasting else TEMPORARY_FAILURE
    os._exit(status)  # rattler's threads can crash an interpreter that is shutting down


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:]))
