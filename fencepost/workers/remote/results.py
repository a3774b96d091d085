"""Brings a worker's results into this machine's store, as if they had been written here."""

from __future__ import annotations

import contextlib
import io
import os
import pickle
import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from fencepost.basics.atomic_files import link_or_copy
from fencepost.runs.store import layout
from fencepost.workers.remote import inputs
from fencepost.workers.remote.project import File

_STAMP = re.compile(r"(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)(-\d+)?")


class Parcel(NamedTuple):
    """The files that have changed since a worker's last parcel, by their paths in its store.

    A path instead of a file is a hard link to an earlier one. The last parcel lists the files that are `left`.
    """

    files: dict[Path, File | Path]
    left: set[Path] | None = None


class Outbox:
    """The worker's end, which watches the directory `store`."""

    def __init__(self, store: Path) -> None:
        self._store = store
        self._known: dict[Path, tuple[int, int]] = {}

    def changes(self, folders: Iterable[Path], *, with_data: bool = False) -> dict[Path, File | Path]:
        """Return the files in these directories that the other machine lacks. Servers' data goes only `with_data`."""
        changed: dict[Path, File | Path] = {}
        by_inode: dict[int, Path] = {}
        for path in _files(folders):
            name = path.relative_to(self._store)
            with contextlib.suppress(FileNotFoundError, PermissionError):  # the run goes on, and containers own some
                status = path.stat()
                if (with_data or not _is_data(name)) and self._known.get(name) != _version(status):
                    changed[name] = by_inode.get(status.st_ino) or File.read(path)
                    by_inode.setdefault(status.st_ino, name)
                    self._known[name] = _version(status)
        return changed

    def skip(self, names: Iterable[Path]) -> None:
        """Note that the other machine has these files of the store, as they are now."""
        self._known |= {name: _version((self._store / name).stat()) for name in names}

    def left(self) -> set[Path]:
        return {path.relative_to(self._store) for path in _files([self._store])}


class Inbox:
    """This machine's end. The worker's mirror is at `root`, and its shipped files are at `shipped`."""

    def __init__(self, store: Path, root: Path, shipped: Path) -> None:
        self._store = store
        self._replacements = [(re.escape(str(root)), ""), (re.escape(f"{shipped}/"), f"{inputs.SHIPPED}/")]
        #: The directory here of each of the worker's runs.
        self._runs: dict[Path, Path] = {}
        self._received: set[Path] = set()

    def open(self, parcel: Parcel) -> None:
        """Store a parcel's files. Raises OSError, StoreError."""
        targets = {name: self._target(name) for name in parcel.files}  # first, since a file may name another run
        for name, file in parcel.files.items():
            if isinstance(file, Path):
                _link(targets[file], targets[name])
            elif _is_data(name) or b"\0" in file.content:
                file.write(targets[name])
            else:
                text = self._local(file.content.decode(errors="surrogateescape"))
                file._replace(content=text.encode(errors="surrogateescape")).write(targets[name])
        self._received |= parcel.files.keys()
        for name in () if parcel.left is None else self._received - parcel.left:
            self._target(name).unlink(missing_ok=True)

    def _target(self, name: Path) -> Path:
        if name.is_absolute() or ".." in name.parts:
            raise OSError(f"a worker has sent {name}, which is outside the store")
        if len(name.parts) < 3 or not (stamp := _STAMP.fullmatch(name.parts[1])):
            return self._store / name
        run = Path(*name.parts[:2])
        if run not in self._runs:  # another worker may have begun a run in the same second
            began = datetime.strptime(stamp[1], layout.STAMP).replace(tzinfo=UTC)
            self._runs[run] = folder = layout.create(self._store, name.parts[0], began).path
            if folder.name != run.name:
                self._replacements.append((rf"/{run.name}(?![\w-])", f"/{folder.name}"))
        return self._runs[run] / name.relative_to(run)

    def _local(self, text: str) -> str:
        for pattern, local in self._replacements:
            text = re.sub(pattern, local.replace("\\", r"\\"), text)
        return text

    def localized(self, value: object) -> Any:
        """Return a copy of a value in which every path and every text is that of this machine."""
        local = self._local

        class Writer(pickle.Pickler):
            def persistent_id(self, one: object) -> tuple[bool, bytes] | None:
                if (isinstance(one, Path) or type(one) is str) and (text := local(str(one))) != str(one):
                    return isinstance(one, Path), text.encode(errors="surrogatepass")
                return None

        class Reader(pickle.Unpickler):
            def persistent_load(self, pid: tuple[bool, bytes]) -> Path | str:
                text = pid[1].decode(errors="surrogatepass")
                return Path(text or "/") if pid[0] else text

        Writer(data := io.BytesIO()).dump(value)
        return Reader(io.BytesIO(data.getvalue())).load()


def read_below(folder: Path) -> dict[Path, File]:
    return {path: File.read(path) for path in _files([folder])}


def _files(folders: Iterable[Path]) -> Iterator[Path]:
    found = (Path(parent, name) for folder in folders for parent, _, names in os.walk(folder) for name in sorted(names))
    return (path for path in found if path.is_file() and not path.is_symlink())


def _version(status: os.stat_result) -> tuple[int, int]:
    return status.st_size, status.st_mtime_ns


def _is_data(name: Path) -> bool:
    return re.search("/nodes/[^/]+/data/", f"/{name.as_posix()}") is not None


def _link(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    link_or_copy(source, target)
