"""Recognizes the directory of a finished audit. It is read-only, because `audit verify` rejects any change to it."""

from __future__ import annotations

import errno
import os
from pathlib import Path

PAGE, STATEMENT, SUMS, RUNS = "audit.html", "statement.json", "SHA256SUMS", "runs"


def containing(path: Path) -> Path | None:
    """Return the audit that `path` is, or is part of; None if there is none. The path need not exist."""
    # Every stored file is checked here, and `pathlib` would take longer than writing it.
    folder = os.path.realpath(path)
    while not all(os.path.isfile(f"{folder}/{name}") for name in (STATEMENT, SUMS, PAGE)):
        if (parent := os.path.dirname(folder)) == folder:
            return None
        folder = parent
    return Path(folder)


def expect_outside(path: Path) -> None:
    """Raise OSError if writing to `path` would change an audit."""
    if (audit := containing(path)) is not None:
        raise OSError(errno.EROFS, f"the audit {audit} must not change; choose a place outside it")


def is_store(store: Path) -> bool:
    """Return whether a store is that of an audit, which may still be running."""
    return store.name == RUNS and (store.parent / SUMS).is_file()


def runs_of(path: Path) -> Path:
    """Return the store of an audit, or else `path`."""
    return path / RUNS if (path / STATEMENT).is_file() and (path / RUNS).is_dir() else path


def store_for_replay(store: Path) -> Path:
    """Return `store`, unless it is part of an audit. Then return the default store, here or beside the audit."""
    if containing(store) is None:
        return store
    around = containing(Path())
    return Path("store") if around is None else around.parent / "store"
