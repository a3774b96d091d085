"""Installs conda packages. `cluster.systems.conda` runs this module as a child process.

Its arguments are the directory, the install prefix, the channel and the package specs.
"""

from __future__ import annotations

import asyncio
import json
import os
import platform
import sys
from collections.abc import Sequence
from pathlib import Path

import rattler
from rattler.exceptions import SolverError
from rattler.install import InstallerReporter
from rattler.package import BuildString

from cluster.errors import PlaceError
from cluster.plurals import counted
from cluster.systems.conda import CONTAINER_PREFIX, DONE
from cluster.venvs.cache import publish

#: That of Debian 12, on which Fencepost's image is based.
CONTAINER_GLIBC = "2.36"
_VERSIONS_SHOWN = 8


async def _install(folder: Path, prefix: str, channel: str, specs: Sequence[str]) -> None:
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
        offer = (
            f"the newest versions of {name} are {', '.join(map(str, newest))}"
            if newest
            else f"there is no package {name}"
        )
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
    publish(folder / DONE, json.dumps({record.name.normalized: str(record.version) for record in records}))


if __name__ == "__main__":
    status = 0
    try:
        asyncio.run(_install(Path(sys.argv[1]), sys.argv[2], sys.argv[3], sys.argv[4:]))
    except Exception as error:  # rattler's exceptions have no common base class
        print(error, file=sys.stderr, flush=True)
        status = 1
    os._exit(status)  # rattler's threads can crash an interpreter that is shutting down
