"""Notices that the store's disk is full, and keeps enough of it to store the bugs that were found until then."""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from fencepost.basics.atomic_files import DISK_FULL_ERRORS, UNWRITABLE, unwritable

#: Enough for the reports of a test and the examples of its findings.
RESERVE_BYTES = 16 * 2**20
#: No run fits into less.
FREE_BYTES_MIN = 64 * 2**10


class DiskFullError(Exception):
    """The store's disk is full, so no further run may start."""


def shortage(folder: Path) -> str | None:
    """Return a message if the directory's disk is full. It tries a write, since free space does not show a quota."""
    try:
        with tempfile.TemporaryFile(dir=folder) as probe:
            probe.write(bytes(FREE_BYTES_MIN))
    except OSError as problem:
        return shortage_in(problem, folder)
    return None


def shortage_in(problem: BaseException, folder: Path) -> str | None:
    """Return the same message if an exception, or one in its group, is a write to a full disk."""
    if isinstance(problem, BaseExceptionGroup):
        return next(filter(None, (shortage_in(part, folder) for part in problem.exceptions)), None)
    if isinstance(problem, OSError) and problem.errno in DISK_FULL_ERRORS:
        return unwritable(folder, problem)
    return None


def is_shortage(failure: str) -> bool:
    """Return whether a run's failure is a full store. The run's clean-up may have freed some space since."""
    return UNWRITABLE in failure and any(os.strerror(code) in failure for code in DISK_FULL_ERRORS)


@contextlib.contextmanager
def reserved(folder: Path) -> Iterator[None]:
    """Occupy some of the directory's disk until the block ends. The file has no name, so a kill frees it too."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # the block's own writes report it
            reserve = stack.enter_context(tempfile.TemporaryFile(dir=folder))
            stack.callback(reserve.truncate, 0)  # a forked process may still have it open
            if hasattr(os, "posix_fallocate"):
                os.posix_fallocate(reserve.fileno(), 0, min(RESERVE_BYTES, shutil.disk_usage(folder).free // 4))
        yield
