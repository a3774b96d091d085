"""`store/index.sqlite`: what became of each run, so that listing thousands needs not read all of their files.

The folders are the truth, the index is made from them: a run is read again when its `results.json` has changed, and
forgotten with its folder. An index that is missing, damaged or of another version is made anew; where it can't be, the
list is made without one.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from operator import attrgetter
from pathlib import Path
from typing import Any

from fencepost.files import document
from fencepost.run_folder import RunFolder
from fencepost.scenario import ScenarioError, read

NAME = "index.sqlite"
_RESULTS, _SCENARIO = RunFolder(Path()).results.name, RunFolder(Path()).scenario.name
#: Raised whenever the columns change.
VERSION = 4


@dataclass(frozen=True, slots=True)
class Run:
    """One run. `folder` is relative to the store, `time` when it began (UTC). What a run that has no results would say
    in them is None: it is going on, or its harness was killed."""

    folder: str
    time: str
    scenario: str
    seed: int | None
    place: str | None
    verdict: str | None
    exit_code: int | None
    #: Of the system, and whether the run ended as its scenario expects.
    version: str | None = None
    expected: bool | None = None
    #: How long the system took to serve again after the faults, and how long it might have.
    recovery_s: float | None = None
    recovery_s_max: float | None = None

    @property
    def violated(self) -> bool:
        """Whether it broke a claim that it should have kept."""
        return self.verdict == "invalid" and self.expected is not True


_NAMES = [field.name for field in fields(Run)]
_COLUMNS = ", ".join(_NAMES)
#: SQLite has no truth values.
_EXPECTED = _NAMES.index("expected")


def runs(store: Path, *, keep: bool = True) -> list[Run]:
    """The runs of a store, the last one first. Without `keep` nothing is written there."""
    try:
        found = _listed(store, store / NAME if keep else None)
    except sqlite3.OperationalError:  # the store is not ours to write to, or somebody else writes
        found = _listed(store, None)
    except sqlite3.DatabaseError:  # damaged, or another version's
        with contextlib.suppress(OSError):
            (store / NAME).unlink(missing_ok=True)
        found = _listed(store, None)
    return sorted(found, key=lambda run: (run.time, run.folder), reverse=True)


def _listed(store: Path, file: Path | None) -> list[Run]:
    connection = sqlite3.connect(":memory:" if file is None else file)
    try:
        with connection:
            _prepare(connection)
            _update(connection, store)
            rows = connection.execute(f"SELECT {_COLUMNS} FROM runs")
            return [_run(row) for row in rows]
    finally:
        connection.close()


def _run(row: Sequence[Any]) -> Run:
    values = [*row]
    values[_EXPECTED] = None if row[_EXPECTED] is None else bool(row[_EXPECTED])
    return Run(*values)


def _prepare(connection: sqlite3.Connection) -> None:
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    if version not in (0, VERSION):
        raise sqlite3.DatabaseError(f"version {version}")
    connection.execute(f"CREATE TABLE IF NOT EXISTS runs ({_COLUMNS}, changed_ns, PRIMARY KEY (folder))")
    connection.execute(f"PRAGMA user_version = {VERSION}")


def _update(connection: sqlite3.Connection, store: Path) -> None:
    known = dict(connection.execute("SELECT folder, changed_ns FROM runs"))
    there = dict(_folders(store, known))
    connection.executemany("DELETE FROM runs WHERE folder = ?", [(gone,) for gone in known.keys() - there.keys()])
    for folder, changed_ns in there.items():
        if folder not in known or known[folder] != changed_ns:
            row = (*attrgetter(*_NAMES)(_read(store, folder)), changed_ns)
            connection.execute(f"REPLACE INTO runs VALUES ({', '.join('?' * len(row))})", row)


def _folders(store: Path, known: Container[str]) -> Iterator[tuple[str, int]]:
    """The runs' folders, and when the results of each were written; 0 where there are none. Those that are known get
    one look each: there may be thousands."""
    for scenario in _subfolders(str(store)):
        for run in _subfolders(scenario.path):
            folder = f"{scenario.name}/{run.name}"
            try:
                changed_ns = os.stat(f"{run.path}/{_RESULTS}").st_mtime_ns
            except OSError:
                changed_ns = 0
            if (folder in known and changed_ns) or os.path.exists(f"{run.path}/{_SCENARIO}"):
                yield folder, changed_ns


def _subfolders(path: str) -> Iterator[os.DirEntry[str]]:
    """None where there is no such folder."""
    with contextlib.suppress(OSError), os.scandir(path) as entries:
        yield from (entry for entry in entries if entry.is_dir())


def _read(store: Path, name: str) -> Run:
    folder = RunFolder(store / name)
    results = document(folder.results)
    run = results.get("run")
    run = run if isinstance(run, dict) else {}
    recorded = folder.recorded()
    return Run(
        folder=name,
        time=folder.path.name,
        scenario=_of(run, "scenario", str) or folder.path.parent.name,
        seed=_of(run, "seed", int) if run else _planned_seed(folder),
        place=_of(recorded, "place", str),
        verdict=_of(results, "verdict", str),
        exit_code=_of(run, "exit_code", int),
        version=_of(system if isinstance(system := recorded.get("system"), dict) else {}, "version", str),
        expected=_of(run, "expected", bool),
        recovery_s=_recovery(results, "seconds"),
        recovery_s_max=_recovery(results, "seconds_max"),
    )


def _recovery(results: Mapping[str, Any], number: str) -> float | None:
    """A number of that claim. Its seconds are 0 where the system never served again, which is no quick recovery."""
    found: Any = results
    for name in ("claims", "recovery", "numbers", number):
        found = found.get(name) if isinstance(found, dict) else None
    return float(found) if isinstance(found, int | float) and 0 < found < 2**63 else None


def _planned_seed(folder: RunFolder) -> int | None:
    """Of a run without results."""
    try:
        return read(folder.scenario).seed
    except ScenarioError:
        return None


def _of(fields: Mapping[str, Any], name: str, kind: type[Any]) -> Any:
    """A field of a file that anybody may have written: None unless it is what it should be, and fits into the index."""
    value = fields.get(name)
    if not isinstance(value, kind) or (isinstance(value, int) and not 0 <= value < 2**63):
        return None
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value
