"""Lists the files that a node keeps outside its faulty disk: in its container's own layer, and in other mounts.

No disk fault touches them, so a node that has changed one has not been tested by the fault. Small files are compared by
content, because many images write the same configuration at each start.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import re
import stat
import tarfile
import tempfile
import zlib
from collections.abc import Collection, Iterator
from pathlib import Path, PurePosixPath

import docker
from docker.models.containers import Container

from cluster.errors import PlaceError

#: Files that by convention hold nothing that must outlive a reboot.
_DISPOSABLE = re.compile(r"^/(dev|run|var/run)/|^/var/log/.*log$|/__pycache__/|^/tmp/(hsperfdata_|\.s\.PGSQL)|\.pid$")
#: Larger files are compared by size and time.
COMPARED_BYTES_MAX = 64 * 1024

_Files = Iterator[tuple[str, object]]


def fingerprints(container: Container, covered: Collection[str]) -> dict[str, object]:
    """Map each such file to a value that changes with it. The mounts at `covered` are left out. Blocks."""
    container.reload()
    mounts = {one["Destination"]: one for one in container.attrs["Mounts"]}
    sources = {path: one["Source"] for path, one in mounts.items() if one["RW"] and one["Type"] != "tmpfs"}
    sources["/"] = ((container.attrs.get("GraphDriver") or {}).get("Data") or {}).get("UpperDir", "")
    found: dict[str, object] = {}
    for root in sources.keys() - covered:
        if os.access(sources[root], os.R_OK):
            files = _on_host(sources[root], root)
        else:  # slower: the engine compares the whole image, and copies the files
            paths = _changed(container, mounts) if root == "/" else [root]
            files = (file for path in paths for file in _through_engine(container, path))
        found |= {path: value for path, value in files if _counts(path, root, mounts)}
    return found


def _counts(path: str, root: str, mounts: Collection[str]) -> bool:
    """Return whether a file may hold data, and belongs to the mount at `root` rather than to one inside it."""
    holders = (one for one in mounts if f"{path}/".startswith(f"{one}/"))
    return max(holders, key=len, default="/") == root and not _DISPOSABLE.search(path)


def _on_host(source: str, root: str) -> _Files:
    for path in (source, *(f"{folder}/{name}" for folder, _, names in os.walk(source) for name in names)):
        with contextlib.suppress(FileNotFoundError):
            if stat.S_ISREG((status := os.lstat(path)).st_mode):
                small = status.st_size <= COMPARED_BYTES_MAX and os.access(path, os.R_OK)
                version = zlib.crc32(Path(path).read_bytes()) if small else status.st_mtime_ns
                yield root.rstrip("/") + path.removeprefix(source), (status.st_size, version)


def _changed(container: Container, mounts: Collection[str]) -> list[str]:
    """Return the outermost paths that the container has added to its image, and the files that it has changed."""
    kinds = {PurePosixPath(str(one["Path"])): one["Kind"] for one in container.diff() or ()}
    leaves = (path for path in kinds.keys() - {one.parent for one in kinds} if _counts(str(path), "/", mounts))
    added = {path for path, kind in kinds.items() if kind == 1}
    return sorted({str(next((one for one in reversed(path.parents) if one in added), path)) for path in leaves})


def _through_engine(container: Container, path: str) -> _Files:
    with contextlib.suppress(docker.errors.NotFound), tempfile.TemporaryFile() as copy:
        copy.writelines(container.get_archive(path)[0])
        copy.seek(0)
        try:
            with tarfile.open(fileobj=copy) as archive:
                for file in (one for one in archive if one.isfile()):
                    content = archive.extractfile(file) if file.size <= COMPARED_BYTES_MAX else None
                    version = file.mtime if content is None else zlib.crc32(content.read())
                    yield posixpath.join(posixpath.dirname(path), file.name), (file.size, version)
        except tarfile.TarError as problem:
            raise PlaceError(f"{path} is not on the faulty disk, and could not be read: {problem}") from problem
