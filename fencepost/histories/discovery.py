"""Finds the histories in the files and directories given to `fencepost check`."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from checker import recordings
from fencepost.run_folder import RunFolder

_COMPRESSED = (".gz", ".bz2", ".xz", ".zst", ".zip", ".lz4")

#: Histories in the folders of other tools, most informative first.
IN_FOLDERS = tuple(
    name + suffix
    for name in ("history.jsonl", "history.edn", "history.txt", "jepsen.log", "history.json")
    for suffix in ("", *_COMPRESSED)
)

#: Jepsen's binary format is unsupported, but a run that has nothing else must be reported.
_BINARY = "test.jepsen"

_HISTORY_NAME = re.compile(
    rf"\.(edn|jsonl?|ndjson|log|txt|jepsen)({'|'.join(map(re.escape, _COMPRESSED))})?\Z", re.IGNORECASE
)


class Histories(NamedTuple):
    """The histories to check, and the files of the given directories that were not taken for histories."""

    paths: list[Path]
    ignored: list[Path]


def is_collection(path: Path) -> bool:
    """Return whether `path` is a directory that is not itself a run, a recording or a `fencepost test`."""
    return path.is_dir() and _history_in(path) is None and not RunFolder(path).cases.is_dir()


def find(paths: Sequence[Path]) -> Histories:
    """Replace each collection with the histories in it. A history that several paths lead to is listed once."""
    found: dict[str, Path] = {}
    ignored: list[Path] = []
    for path in paths:
        inside = _below(path) if is_collection(path) else Histories([], [])
        ignored += inside.ignored
        # A directory without histories stays in the list, where it is reported as an error.
        for one in inside.paths or [path]:
            found.setdefault(os.path.realpath(one), one)
    return Histories(list(found.values()), ignored)


def _history_in(folder: Path) -> Path | None:
    """Return the path to check if `folder` holds a single history."""
    if any(os.path.exists(folder / name) for name in IN_FOLDERS):
        return folder
    if os.path.exists(folder / _BINARY):
        return folder / _BINARY
    return folder if recordings.files(folder) else None


def _below(top: Path) -> Histories:
    runs: list[Path] = []
    files: list[Path] = []
    visited: set[str] = set()
    # Links come last, so that a run is listed under its own name rather than as Jepsen's `latest`.
    links = [top]
    for start in links:
        for name, folders, names in os.walk(start, onerror=lambda problem: runs.append(Path(problem.filename))):
            folder, real = Path(name), os.path.realpath(name)
            if real in visited:
                folders.clear()
            elif (run := _history_in(folder)) is not None:
                runs.append(run)
                folders.clear()
            else:
                folders[:] = sorted(one for one in folders if not one.startswith("."))
                links += [folder / one for one in folders if (folder / one).is_symlink()]
                files += [folder / one for one in names if not one.startswith(".")]
            visited.add(real)
    # Between runs, a store keeps summaries and journals with the same suffixes as histories.
    loose = {file for file in files if _HISTORY_NAME.search(file.name) and (file.parent == top or not runs)}
    return Histories(sorted({*runs, *loose}), sorted(set(files) - loose))
