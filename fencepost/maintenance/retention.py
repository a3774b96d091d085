"""Selects and deletes old runs for `fencepost gc`.

Runs that show a violation are kept, and so are the newest of each scenario and version, which comparisons need.
"""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

from fencepost.store.index import Run
from fencepost.store.layout import STAMP


def deletable(runs: Sequence[Run], keep: int, age: timedelta, now: datetime) -> list[Run]:
    """Return the runs to delete, given `runs` newest first.

    These have finished without a violation, are older than `age`, and are not among the `keep` newest of their scenario
    and version.
    """
    seen: Counter[tuple[str, str | None, str | None]] = Counter()
    found = []
    for run in runs:
        seen[run.scenario, run.version, run.server] += 1
        ended, old = run.exit_code is not None, _began(run) < now - age
        if ended and old and not run.violated and seen[run.scenario, run.version, run.server] > keep:
            found.append(run)
    return found


def remove(store: Path, runs: Sequence[Run]) -> int:
    """Delete the runs' directories, ignoring errors. Return their prior size in bytes."""
    freed = 0
    for run in runs:
        folder = store / run.folder
        freed += sum(file.lstat().st_size for file in folder.rglob("*") if not file.is_dir())
        shutil.rmtree(folder, ignore_errors=True)
    return freed


def _began(run: Run) -> datetime:
    """Return a run's start time. A directory with an unexpected name counts as new, so it is never deleted."""
    try:
        return datetime.strptime(run.time[:20], STAMP).replace(tzinfo=UTC)
    except ValueError:
        return datetime.max.replace(tzinfo=UTC)
