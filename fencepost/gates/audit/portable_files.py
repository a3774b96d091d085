"""Leaves only files in an audit that survive a zip file, a CI artifact or a commit unchanged.

These follow or drop links, lose empty directories and hidden files, and refuse names that Windows cannot store. No
verdict depends on any of that. Fencepost's own links and empty directories are deleted. The rest, which is mostly the
servers' data, moves into an archive, from which `tar -xf` restores it.
"""

from __future__ import annotations

import contextlib
import os
import re
import tarfile
from pathlib import Path

ARCHIVE = "unportable-files.tar"
#: Surrogates stand for bytes that are not UTF-8.
_UNPORTABLE_NAME = re.compile(r'^\.|[. ]$|["\\:<>|*?\x00-\x1f\ud800-\udfff]')
_SERVER_DATA = re.compile(r"/nodes/[^/]+/data/")


def tidy(audit: Path) -> None:
    """Remove from the audit whatever a copy could change. Raises OSError."""
    with contextlib.ExitStack() as stack:
        archive = None
        for path in sorted(audit.glob("*/**/*"), reverse=True):  # a directory comes after its content
            name = path.relative_to(audit)
            if _is_portable(path, name) or not os.access(path.parent, os.W_OK):
                continue
            if _is_plain_file(path) or _SERVER_DATA.search(name.as_posix()):
                archive = archive or stack.enter_context(tarfile.open(audit / ARCHIVE, "w"))
                archive.add(path, name, recursive=False, filter=_without_owner)
            if _is_plain_folder(path):
                path.rmdir()
            else:
                path.unlink()


def _is_portable(path: Path, name: Path) -> bool:
    if _is_plain_folder(path):
        return not os.access(path, os.R_OK) or any(path.iterdir())  # a container's user may own it
    return _is_plain_file(path) and not any(map(_UNPORTABLE_NAME.search, name.parts))


def _is_plain_file(path: Path) -> bool:
    return path.is_file() and not path.is_symlink()


def _is_plain_folder(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uname = member.gname = ""
    return member
