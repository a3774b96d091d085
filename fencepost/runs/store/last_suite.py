"""Records which bugs a suite run showed, so that `explain` and `open` can start with the worst.

`store/latest` stays with the suite's last run, which usually says nothing about the others.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import msgspec

from fencepost.basics.atomic_files import document, write_json
from fencepost.basics.run_folder import RunFolder

FILE = "shown.json"


class _Record(msgspec.Struct, frozen=True):
    """Paths are relative to the store, which may have been downloaded from a CI job."""

    bugs: tuple[str, ...]
    gaps: tuple[str, ...]
    latest: str | None


class LastSuite(NamedTuple):
    """`bugs` has a directory for each bug, the worst first, and `gaps` says why the suite may have missed one."""

    folder: RunFolder
    bugs: tuple[Path, ...]
    gaps: tuple[str, ...]


def write(folder: RunFolder, bugs: Iterable[Path], gaps: Iterable[str]) -> None:
    """Write the record into a suite run's directory, `store/suites/<name>/<time>`. Raises OSError."""
    store = folder.path.parents[2]
    record = _Record(tuple(os.path.relpath(bug, store) for bug in bugs), tuple(gaps), _latest(store))
    write_json(folder.path / FILE, msgspec.to_builtins(record))


def read(store: Path) -> LastSuite | None:
    """Return the newest finished suite run of a store; None if there is none, or another run has begun since."""
    try:
        files = store.glob(f"suites/*/*/{FILE}")
        file = max(files, key=lambda file: (file.parent.name, file.stat().st_mtime), default=None)
        if file is None:
            return None
        record = msgspec.json.decode(file.read_bytes(), type=_Record)
    except (OSError, msgspec.DecodeError):
        return None
    if _latest(store) not in (None, record.latest):  # an archive of a store has no link
        return None
    return LastSuite(RunFolder(file.parent), tuple(store / bug for bug in record.bugs), record.gaps)


def gaps(folder: Path) -> tuple[str, ...]:
    """Return why the suite run in a directory may have missed a bug, as far as it has recorded that."""
    return tuple(document(folder / FILE).get("gaps", ()))


def _latest(store: Path) -> str | None:
    link = store / "latest"
    return str(link.readlink()) if link.is_symlink() else None


SuiteRun = LastSuite  # its released name
