"""`fencepost gc`: which runs of a store may go. What shows a finding stays, and so does the newest of each scenario and
version, since comparisons need them."""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

from fencepost.store.folders import STAMP
from fencepost.store.index import Run


def superfluous(runs: Sequence[Run], keep: int, age: timedelta, now: datetime) -> list[Run]:
    """Of runs, the last one first: those older than `age` that are not among the `keep` newest of their scenario and
    version, broke nothing, and came to their end."""
    seen: Counter[tuple[str, str | None, str | None]] = Counter()
    found = []
    for run in runs:
        seen[run.scenario, run.version, run.server] += 1
        ended, old = run.exit_code is not None, _began(run) < now - age
        if ended and old and not run.violated and seen[run.scenario, run.version, run.server] > keep:
            found.append(run)
    return found


def remove(store: Path, runs: Sequence[Run]) -> int:
    """How many bytes that gave back."""
    freed = 0
    for run in runs:
        folder = store / run.folder
        freed += sum(file.lstat().st_size for file in folder.rglob("*") if not file.is_dir())
        shutil.rmtree(folder, ignore_errors=True)
    return freed


def _began(run: Run) -> datetime:
    """A folder of another name is taken for new: nothing is deleted by mistake."""
    try:
        return datetime.strptime(run.time[:20], STAMP).replace(tzinfo=UTC)
    except ValueError:
        return datetime.max.replace(tzinfo=UTC)
