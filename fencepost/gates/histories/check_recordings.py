"""`fencepost check` on `fencepost.watch` recordings and on logs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from checker import Results
from checker.events import Event
from checker.history import paused_collector
from checker.recordings import PATTERN, files
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.output.console.progress_line import ProgressLine

# Every `check` asks this module whether its input is a recording, so the readers are imported only for one.
if TYPE_CHECKING:
    from checker.recordings.calls import Recording
    from checker.recordings.check import Assumptions


class RecordingCheck(msgspec.Struct, frozen=True):
    """A set of `fencepost.watch` recordings or logs to check, and the assumptions to make.

    `fields` is the path of the field map if the files are logs.
    """

    paths: tuple[Path, ...]
    assumptions: Assumptions
    fields: Path | None = None
    #: Show no progress.
    quiet: bool = False

    def check(self, claims: Sequence[str] | None, *, events_wanted: bool = True) -> tuple[Results, Sequence[Event]]:
        """Return the results and, if wanted, the merged events. Raises HistoryError, OptionsError, UserError."""
        from checker.recordings import check as judging

        with paused_collector(), ProgressLine(quiet=self.quiet) as progress:
            recording = self._read(progress)
            progress.show(f"checking {len(recording.calls):,} calls")
            return judging.check(recording, claims, self.assumptions, events_wanted=events_wanted)

    def _read(self, progress: ProgressLine) -> Recording:
        if self.fields is not None:
            from checker.recordings import logs
            from fencepost.gates.histories import field_map

            found = [file for path in self.paths for file in (_logs(path, self.fields) if path.is_dir() else [path])]
            places = {file: f"file {number:,} of {len(found):,}" for number, file in enumerate(found, 1)}

            def show(file: Path, lines: int) -> None:
                progress.show(f"read {lines:,} lines of {places[file]}")

            return logs.read(found, field_map.load(self.fields), show)
        from checker.recordings import watch_reader

        return watch_reader.read([file for path in self.paths for file in _files(path)])


def _files(path: Path) -> list[Path]:
    return files(path) if path.is_dir() else [path]


def _logs(folder: Path, field_map: Path) -> list[Path]:
    """Return the files in and below a directory, except hidden ones and the field map."""
    visible = (file for file in folder.rglob("*") if not any(part[0] == "." for part in file.relative_to(folder).parts))
    if not (found := sorted(file for file in visible if file.is_file() and file.resolve() != field_map.resolve())):
        raise UserError(f"{folder}: the directory contains no logs")
    return found


def is_recording(path: Path) -> bool:
    """Return whether `path` is a file of `fencepost.watch`, or a directory of them."""
    if path.is_dir():
        return not RunFolder(path).history.exists() and bool(files(path))
    return path.match(PATTERN) and path.is_file()


def recorded(
    paths: Sequence[Path],
    clock_error: str | None,
    complete: bool = False,
    fields: Path | None = None,
    *,
    quiet: bool = True,
) -> RecordingCheck:
    """Describe the recordings or logs to check, from the options of `fencepost check`. Raises UserError."""
    from checker.recordings.check import Assumptions
    from cluster import quantities

    share, apart_ns = 0.0, None
    if clock_error is not None:
        try:
            apart_ns = quantities.parse_duration_ns(clock_error)
        except ValueError:
            share = parse_share(clock_error)
    return RecordingCheck(tuple(paths), Assumptions(apart_ns, share, complete), fields, quiet)


def parse_share(text: str) -> float:
    """Parse a fraction written as 1% or 0.01. Raises UserError."""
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
