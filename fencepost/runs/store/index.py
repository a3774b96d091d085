"""`store/index.sqlite`: a cache of each run's result, so that listing thousands of runs is fast.

The directories are the source of truth. A run is read again when its `results.json` changes, and dropped with its
directory. An index that is missing, damaged or of another version is rebuilt, in memory if the store is read-only.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields
from operator import attrgetter
from pathlib import Path
from typing import Any

from cluster.code_identity import Subject, combined
from fencepost.basics import audit_folder
from fencepost.basics.run_folder import RunFolder
from fencepost.results.stored_results import read_content
from fencepost.runs.store.layout import SCRATCH
from fencepost.scenario.reader import read_if_intact

NAME = "index.sqlite"
_RESULTS, _SCENARIO = RunFolder(Path()).results.name, RunFolder(Path()).scenario.name
#: Incremented whenever the columns change.
VERSION = 6


@dataclass(frozen=True, slots=True)
class Run:
    """One run's row in the index. `folder` is relative to the store, and `time` is the run's start (UTC).

    The result fields are None while the run is in progress, or if its harness was killed.
    """

    folder: str
    time: str
    scenario: str
    seed: int | None
    place: str | None
    verdict: str | None
    exit_code: int | None
    #: The subject's name and version.
    version: str | None = None
    #: Whether the run ended as its scenario expects.
    expected: bool | None = None
    #: How long the system took to serve again after the faults, and the limit for that.
    recovery_s: float | None = None
    recovery_s_max: float | None = None
    revision: str | None = None
    commit_id: str | None = None
    server: str | None = None
    adapter: str | None = None
    #: A digest of all the code that took part. It differs if the code has changed under one version.
    build: str | None = None
    #: The directory of the test, if the run is a suite's copy of one of its failures.
    copy_of: str | None = None
    #: Not a column, because a store can be moved.
    store: str | None = field(default=None, compare=False)

    @property
    def path(self) -> Path | None:
        return None if self.store is None else Path(self.store, self.folder)

    @property
    def label(self) -> str | None:
        """The version and revision under test, followed by the server's version if a library was under test."""
        if self.version is None:
            return None
        build = f"{self.version} ({self.revision})" if self.revision else self.version
        return build if self.server is None or self.server in build else f"{build} on {self.server}"

    @property
    def violated(self) -> bool:
        """Whether the run violated a claim unexpectedly."""
        return self.verdict == "invalid" and self.expected is not True


_NAMES = [column.name for column in fields(Run) if column.compare]
_COLUMNS = ", ".join(_NAMES)
#: SQLite has no booleans.
_EXPECTED = _NAMES.index("expected")


def runs(store: Path, *, keep: bool = True) -> list[Run]:
    """Return a store's runs, newest first. With `keep` False, or in an audit, the index file is not updated."""
    keep = keep and audit_folder.containing(store) is None
    try:
        found = _listed(store, store / NAME if keep else None)
    except sqlite3.OperationalError:  # the store is read-only, or another process is writing
        found = _listed(store, None)
    except sqlite3.DatabaseError:  # damaged, or another version's
        with contextlib.suppress(OSError):
            (store / NAME).unlink(missing_ok=True)
        found = _listed(store, None)
    return sorted(found, key=lambda run: (run.time, run.folder), reverse=True)


def _listed(store: Path, file: Path | None) -> list[Run]:
    with contextlib.closing(sqlite3.connect(file or ":memory:")) as connection, connection:
        _prepare(connection)
        _update(connection, store)
        rows = connection.execute(f"SELECT {_COLUMNS} FROM runs")
        return [_run(row, store) for row in rows]


def _run(row: Sequence[Any], store: Path) -> Run:
    values: list[Any] = [*row, str(store)]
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
    """Yield each run directory with the modification time of its results, or 0. Known runs cost one stat call."""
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
    with contextlib.suppress(OSError), os.scandir(path) as entries:
        yield from (entry for entry in entries if entry.is_dir() and not entry.name.startswith(SCRATCH))


def _read(store: Path, name: str) -> Run:
    folder = RunFolder(store / name)
    results = read_content(folder)
    run = _of(results, "run", dict) or {}
    planned = None if run else read_if_intact(folder.scenario)
    recorded = folder.recorded()
    server = _of(_of(recorded, "system", dict) or {}, "version", str)
    subject = Subject.parse(recorded.get("subject")) or (_legacy_subject(folder) if "library" in recorded else None)
    names = (
        {} if subject is None else {"release": subject.release, "revision": subject.revision, "commit": subject.commit}
    )
    return Run(
        folder=name,
        time=folder.path.name,
        scenario=_of(run, "scenario", str) or folder.path.parent.name,
        seed=planned.seed if planned else _of(run, "seed", int),
        place=_of(recorded, "place", str),
        verdict=_of(results, "verdict", str),
        exit_code=_of(run, "exit_code", int),
        version=_of(names, "release", str) or server,
        revision=_of(names, "revision", str),
        commit_id=_of(names, "commit", str),
        server=server,
        adapter=_of(_of(recorded, "library", dict) or {}, "adapter", str),
        build=_build(_of(recorded, "components", list) or []),
        copy_of=_of(_of(run, "test_failure", dict) or {}, "test", str),
        expected=_of(run, "expected", bool),
        recovery_s=_recovery(results, "seconds"),
        recovery_s_max=_recovery(results, "seconds_max"),
    )


def _build(components: Sequence[object]) -> str | None:
    """Return a digest of the components' code, which is the same for a folder and for each wheel built from it."""
    digests = {one.code_sha256 or one.sha256 or one.release for one in filter(None, map(Subject.parse, components))}
    return combined(("", ascii(digest)) for digest in sorted(digests)) if digests else None


def _legacy_subject(folder: RunFolder) -> Subject | None:
    """Identify the library of an old run whose versions.json has no `subject` section.

    The run's repro.yaml has the version of the adapter's first package.
    """
    library = folder.section("library")
    if (repro := read_if_intact(folder.repro)) is None:
        return None
    names = [name for name, installed in (_of(library, "packages", dict) or {}).items() if installed == repro.version]
    return Subject("package", names[0] if len(names) == 1 else str(library.get("name")), repro.version)


def _recovery(results: Mapping[str, Any], number: str) -> float | None:
    """Return the figure `number` from the `recovery` claim's results, or None if it is missing or 0.

    Zero seconds means that the system never recovered.
    """
    found: Any = results
    for name in ("claims", "recovery", "numbers", number):
        found = found.get(name) if isinstance(found, dict) else None
    return float(found) if isinstance(found, int | float) and 0 < found < 2**63 else None


def _of(fields: Mapping[str, Any], name: str, kind: type[Any]) -> Any:
    """Return a field of an untrusted file, or None if it has the wrong type or does not fit into the index."""
    value = fields.get(name)
    if not isinstance(value, kind) or (isinstance(value, int) and not 0 <= value < 2**63):
        return None
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value
