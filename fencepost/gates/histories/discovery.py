"""Finds the histories in the files and directories given to `fencepost check`."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from checker import recordings
from fencepost.basics.run_folder import SCHEMA, RunFolder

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

#: Beside a history, a file with one of these names is one too. Others, such as `server.log`, may be anything.
_SURE_NAME = re.compile(r"^history|\.(edn|jsonl|ndjson)(\.\w+)?\Z", re.IGNORECASE)
#: The files that only a run of Jepsen has, and those that it or Fencepost keeps beside a history.
_OF_JEPSEN = ("results.edn", "jepsen.log", "test.fressian", _BINARY)
_COMPANIONS = ("wire.jsonl", "rerun-history.jsonl", "rerun-wire.jsonl", "ledger.jsonl", "results.edn", "test.edn")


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
        inside = _below(path) if is_collection(path) or _history_in(path) == path else Histories([], [])
        ignored += inside.ignored
        # A directory without histories stays in the list, where it is reported as an error.
        for one in inside.paths or [path]:
            found.setdefault(os.path.realpath(one), one)
    return Histories(list(found.values()), ignored)


def beside_recordings(paths: Sequence[Path]) -> list[Path]:
    """Return the histories in these directories of `fencepost.watch`, which a check of the recordings leaves out."""
    return [file for folder in paths if folder.is_dir() for file in _candidates(folder) if _SURE_NAME.search(file.name)]


def _is_odd_history(name: str) -> bool:
    """Return whether a file is probably a history, although it is hidden, rotated or without an extension."""
    unread = name.startswith(".") or not _HISTORY_NAME.search(name)
    return unread and not name.startswith("._") and bool(_SURE_NAME.search(name.lstrip(".")))  # macOS adds ._ files


def _candidates(folder: Path) -> list[Path]:
    """Return the files of a folder that are named like histories, except for recordings."""
    files = (one for one in folder.glob("[!.]*") if _HISTORY_NAME.search(one.name) and one.is_file())
    return sorted(set(files) - {*recordings.files(folder), folder / SCHEMA})


def _is_run(folder: Path) -> bool:
    """Return whether Fencepost or Jepsen wrote this folder, so that its other files belong to its history."""
    run = RunFolder(folder)
    own = (run.record, run.log, run.scenario, run.repro, run.versions, run.ledger)
    return any(map(os.path.exists, (*own, *(folder / name for name in _OF_JEPSEN))))


def _beside(folder: Path) -> Histories:
    """Return the further histories in a folder that holds one, and the files that may be histories too."""
    main = next((name for name in IN_FOLDERS if os.path.exists(folder / name)), _BINARY)
    others = [one for one in _candidates(folder) if one.name != main]
    if not _is_run(folder):
        sure = [one for one in others if _SURE_NAME.search(one.name) and one.name not in IN_FOLDERS]
        return Histories(sure, [one for one in others if one not in sure])
    copies = () if RunFolder(folder).history.exists() else IN_FOLDERS  # Jepsen writes its history in several forms
    others = [one for one in others if _SURE_NAME.search(one.name) and one.name not in (*_COMPANIONS, *copies)]
    sure = [one for one in others if one.name.startswith("history") and one.name not in IN_FOLDERS]
    return Histories(sure, [one for one in others if one not in sure])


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
    beside = Histories([], [])
    holding: set[Path] = set()
    visited: set[str] = set()
    # Links come last, so that a run is listed under its own name rather than as Jepsen's `latest`.
    links = [top]
    for start in links:
        for name, folders, names in os.walk(start, onerror=lambda problem: runs.append(Path(problem.filename))):
            folder, real = Path(name), os.path.realpath(name)
            if real in visited:
                folders.clear()
                continue
            visited.add(real)
            if (run := _history_in(folder)) is None:
                # Below a history, only further histories are worth a mention: the rest are its nodes' files.
                below = not holding.isdisjoint(folder.parents)
                files += [folder / one for one in names if one[0] != "." and (not below or _SURE_NAME.search(one))]
                beside.ignored.extend(folder / one for one in names if one[0] == "." and _is_odd_history(one))
            else:
                runs.append(run)
                holding.add(folder)
                further, unsure = _beside(folder)
                beside.paths.extend(further)
                beside.ignored.extend((*unsure, *(folder / one for one in names if _is_odd_history(one))))
            folders[:] = [] if run and _is_run(folder) else sorted(one for one in folders if not one.startswith("."))
            links += [folder / one for one in folders if (folder / one).is_symlink()]
    files = [file for file in files if file.name != SCHEMA]
    # Between runs, a store keeps summaries and journals with the same suffixes as histories.
    loose = {file for file in files if _HISTORY_NAME.search(file.name) and (file.parent == top or not runs)}
    return Histories(sorted({*runs, *loose, *beside.paths}), sorted({*files, *beside.ignored} - loose))
