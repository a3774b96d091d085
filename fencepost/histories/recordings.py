"""`fencepost check` on what programs recorded of their own locks: folders of `fencepost.watch`, and logs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from checker import Results
from checker.events import Event
from checker.history import paused_collector
from checker.recordings import PATTERN, files
from fencepost.exits import UserError
from fencepost.run_folder import RunFolder

# Judging them takes longer to load than most histories to check.
if TYPE_CHECKING:
    from checker.recordings.calls import Recording
    from checker.recordings.check import Assumptions


class Recorded(msgspec.Struct, frozen=True):
    """Where the recording is, and under which assumptions to judge it. `fields` says what the lines of a log mean."""

    paths: tuple[Path, ...]
    assumptions: Assumptions
    fields: Path | None = None

    def check(self, claims: Sequence[str] | None) -> tuple[Results, Sequence[Event]]:
        """Raises HistoryError, OptionsError, UserError."""
        from checker.recordings import check as judging

        with paused_collector():
            return judging.check(self._read(), claims, self.assumptions)

    def _read(self) -> Recording:
        from checker.recordings import logs, watched

        if self.fields is not None:
            from fencepost.histories import field_map  # with scenarios' reader, which takes long to load

            found = [file for path in self.paths for file in (_logs(path) if path.is_dir() else [path])]
            return logs.read(found, field_map.load(self.fields))
        return watched.read([file for path in self.paths for file in _files(path)])


def _files(path: Path) -> list[Path]:
    return files(path) if path.is_dir() else [path]


def _logs(folder: Path) -> list[Path]:
    """All files of a folder, rotated ones too."""
    if not (found := sorted(file for file in folder.iterdir() if file.is_file())):
        raise UserError(f"{folder}: an empty folder; one with logs is needed")
    return found


def is_recording(path: Path) -> bool:
    """Whether it is a folder, or a file, of `fencepost.watch`."""
    if path.is_dir():
        return not RunFolder(path).history.exists() and bool(files(path))
    return path.match(PATTERN) and path.is_file()


def recorded(
    paths: Sequence[Path], clock_error: str | None, complete: bool = False, fields: Path | None = None
) -> Recorded:
    """Raises UserError."""
    from checker.recordings.check import Assumptions

    share, apart_ns = 0.0, None
    if clock_error is not None:
        from cluster import quantities

        try:
            apart_ns = quantities.parse_duration_ns(clock_error)
        except ValueError:
            share = parse_share(clock_error)
    return Recorded(tuple(paths), Assumptions(apart_ns, share, complete), fields)


def parse_share(text: str) -> float:
    """1% or 0.01. Raises UserError."""
    from cluster import quantities

    try:
        share = float(text)
    except ValueError:
        try:
            share = quantities.parse_share(text)
        except ValueError:
            share = -1.0
    if not 0 <= share < 1:
        raise UserError(f"--clock-error: found {text!r}; expected {quantities.A_SHARE}, and less than 100%")
    return share
