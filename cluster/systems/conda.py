"""Installs servers from conda-forge into the user's cache, without root.

py-rattler runs in a child process. It starts threads, and a process with threads cannot enter a user namespace.
"""

from __future__ import annotations

import asyncio
import importlib.util
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.extras import install_command
from cluster.plurals import counted
from cluster.systems.base import python_here

#: The URL or path of a mirror.
CHANNEL_VARIABLE = "FENCEPOST_CONDA_CHANNEL"
#: Where containers mount an environment. Its own path may be below a home directory that the server cannot enter.
CONTAINER_PREFIX = "/opt/server"
#: That of Debian 12, on which Fencepost's image is based.
CONTAINER_GLIBC = "2.36"
#: Written last, so that an interrupted installation is started again.
_DONE = "fencepost.json"
_VERSIONS_SHOWN = 8


class Environment(NamedTuple):
    """`prefix` is where nodes see `folder`. `versions` has the version of each installed package."""

    folder: Path
    prefix: str
    versions: Mapping[str, str]

    def program(self, name: str) -> str | None:
        """Return the path at which nodes find a program, or None if the environment lacks it."""
        return f"{self.prefix}/bin/{name}" if (self.folder / "bin" / name).exists() else None


def unavailable() -> str | None:
    """Return how to enable installation from conda-forge, or None if it is enabled."""
    if importlib.util.find_spec("rattler") is not None:
        return None
    return f"installing from conda-forge needs py-rattler: {install_command('py-rattler')}"


def install(specs: Sequence[str], say: Callable[[str], object], *, container: bool = False) -> Environment:
    """Return the cached environment for these match specs, such as `etcd=3.4`, installing it first if necessary.
    Raises PlaceError."""
    from cluster.venvs.cache import cache_folder, key, locked  # agents import this module, and lack those libraries

    channel = os.environ.get(CHANNEL_VARIABLE) or "conda-forge"
    folder = cache_folder() / "servers" / key(specs, channel, platform.machine(), container)
    prefix = CONTAINER_PREFIX if container else str(folder)
    try:
        if not (folder / _DONE).exists():
            if (advice := unavailable()) is not None:
                raise PlaceError(advice)
            with locked(folder):
                if not (folder / _DONE).exists():
                    say(f"installing {', '.join(specs)} from conda-forge into {folder}")
                    shutil.rmtree(folder, ignore_errors=True)
                    _run_installer([str(folder), prefix, channel, *specs], say)
        return Environment(folder, prefix, json.loads((folder / _DONE).read_text("utf-8")))
    except OSError as problem:
        raise PlaceError(f"cannot write to {problem.filename or folder}: {problem.strerror or problem}") from problem


def _run_installer(arguments: Sequence[str], say: Callable[[str], object]) -> None:
    python = python_here()
    argv, env = [*python.command, __name__, *arguments], {**os.environ, **python.env}
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=errors, text=True) as child:
            try:
                for line in child.stdout or ():
                    say(line.rstrip())
            except BaseException:
                child.kill()
                raise
        errors.seek(0)
        if child.returncode != 0:
            raise PlaceError(errors.read().strip() or f"the installer exited with status {child.returncode}")


async def _install(folder: Path, prefix: str, channel: str, specs: Sequence[str]) -> None:
    import rattler
    from rattler.exceptions import SolverError
    from rattler.install import InstallerReporter
    from rattler.package import BuildString

    from cluster.venvs.cache import publish

    subdir = rattler.Subdir({"x86_64": "linux-64", "arm64": "linux-aarch64"}.get(m := platform.machine(), f"linux-{m}"))
    platforms = [subdir, rattler.Subdir("noarch")]
    virtual: Sequence[rattler.GenericVirtualPackage | rattler.VirtualPackage] = rattler.VirtualPackage.detect()
    if prefix == CONTAINER_PREFIX:
        virtual = [
            rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), BuildString("0"))
            for name, version in {"__unix": "0", "__linux": "4.18", "__glibc": CONTAINER_GLIBC}.items()
        ]
    gateway = rattler.Gateway(folder.parent / "index")
    try:
        records = await rattler.solve([channel], specs, gateway, platforms, virtual_packages=virtual)
    except SolverError as problem:
        name = specs[0].partition("=")[0]
        found = await gateway.query([channel], platforms, [name], recursive=False)
        newest = sorted({record.version for records in found for record in records})[-_VERSIONS_SHOWN:]
        offer = f"the newest versions of {name} are {', '.join(map(str, newest))}" if newest else f"there is no {name}"
        raise PlaceError(f"{str(problem).strip()}\nOn conda-forge {offer}") from problem

    sizes = {record.name.normalized: record.size or 0 for record in records}
    print(f"{counted(len(records), 'package')}, {sum(sizes.values()) / 1e6:.0f} MB", flush=True)

    class Progress(InstallerReporter):
        def on_populate_cache_start(self, operation: int, package_name: str) -> int:
            return list(sizes).index(package_name)

        def on_download_start(self, cache_entry: int) -> int:
            return cache_entry

        def on_download_completed(self, download_idx: int) -> None:
            name, size = list(sizes.items())[download_idx]
            if size >= sum(sizes.values()) / 20:
                print(f"downloaded {name} ({size / 1e6:.0f} MB)", flush=True)

    await rattler.install(
        records,
        folder,
        cache_dir=folder.parent / "packages",
        platform=subdir,
        reporter=Progress(),  # type: ignore[abstract]  # the other callbacks default to no-ops
        alternative_target_prefix=prefix,
    )
    publish(folder / _DONE, json.dumps({record.name.normalized: str(record.version) for record in records}))


if __name__ == "__main__":
    status = 0
    try:
        asyncio.run(_install(Path(sys.argv[1]), sys.argv[2], sys.argv[3], sys.argv[4:]))
    except Exception as error:  # rattler's exceptions have no common base class
        print(error, file=sys.stderr, flush=True)
        status = 1
    os._exit(status)  # rattler's threads can crash an interpreter that is shutting down
