"""Finds secrets that an earlier version copied into the `code/` directory of a run, a finding or an audit."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from fencepost.run_folder import RunFolder
from fencepost.runs.provenance import secret_files
from fencepost.scenario import ScenarioError, read

ADVICE = "if this output was published, replace the secret"


def find(output: Path) -> Iterator[tuple[Path, str]]:
    """Yield each suspicious file under a store, a findings directory or an audit, with the reason.

    No file outside `output` is read, because the directory may come from someone else.
    """
    for parent, folders, files in os.walk(output):
        run = RunFolder(Path(parent))
        folders.sort()
        if run.versions.name in files:
            if run.code.name in folders and not run.code.is_symlink():
                yield from _in_code(run)
            # The cases of a test share its code. A run that was retried on loopback has the same code too.
            folders.clear()


def _in_code(run: RunFolder) -> Iterator[tuple[Path, str]]:
    password_file = _password_file(run)
    for parent, _, files in os.walk(run.code):
        for file in (Path(parent, name) for name in sorted(files)):
            if file.is_symlink() or not file.is_file():
                continue
            with contextlib.suppress(OSError):
                if file.name == password_file:
                    yield file, "has the name of the scenario's password_file"
                elif (why := secret_files.suspicion(file)) is not None:
                    yield file, why


def _password_file(run: RunFolder) -> str | None:
    for file in (run.repro, run.scenario):
        with contextlib.suppress(OSError, ScenarioError):
            # Parsing every scenario of a large store would be slow.
            if b"password_file" in file.read_bytes() and (path := read(file).auth.password_file) is not None:
                return Path(path).name
    return None
