"""Finds a bug by the ID that `fencepost test` printed, for `repro` and `explain`."""

from __future__ import annotations

import contextlib
import re
from pathlib import Path

from fencepost.exits import UserError
from fencepost.locktest.results import result


def is_id(argument: Path) -> bool:
    """Return whether an argument is a bug ID. A file of the same name takes precedence."""
    return re.fullmatch(r"f[0-9a-f]{7}", str(argument)) is not None and not argument.exists()


def find(bug_id: str, store: Path) -> tuple[Path, result.Failure]:
    """Return the directory of the newest test that found the bug, and its failure. Raises UserError."""
    for file in sorted(store.glob(f"*/*/{result.FILE}"), key=lambda file: file.parent.name, reverse=True):
        with contextlib.suppress(UserError):  # one damaged test must not hide the others
            test = result.read(file.parent)
            for failure in (*test.parts, *test.unconfirmed) if test else ():
                if failure.id == bug_id:
                    return file.parent, failure
    raise UserError(f"{bug_id}: no test in {store} found this bug; use --store to name the directory of runs")
