"""A store's list of runs, refreshed in the background because thousands of directories are slow to list."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.runs.store import index
from fencepost.runs.store.index import Run

#: The age after which a request triggers a refresh.
FRESH_S = 1.0


class Runs:
    """The runs of a store, newest first."""

    def __init__(self, store: Path) -> None:
        self._store = store
        self._listed_at = time.monotonic()
        self._runs: Sequence[Run] = index.runs(store)
        self._by_name: Mapping[str, Run] = {run.folder: run for run in self._runs}
        self._listing = threading.Lock()

    def all(self) -> Sequence[Run]:
        """Return the cached list, and start a refresh if it is stale."""
        if time.monotonic() - self._listed_at > FRESH_S and self._listing.acquire(blocking=False):
            threading.Thread(target=self._list, daemon=True).start()
        return self._runs

    def named(self, folder: str) -> Run | None:
        return self._by_name.get(folder)

    def in_progress(self) -> list[Run]:
        """Return the runs that are in progress."""
        unfinished = (run for run in self.all() if run.exit_code is None)
        return [run for run in unfinished if StoredRun(RunFolder(self._store / run.folder)).state is RunState.RUNNING]

    def _list(self) -> None:
        try:
            runs = index.runs(self._store)
            self._runs, self._by_name = runs, {run.folder: run for run in runs}
            self._listed_at = time.monotonic()
        finally:
            self._listing.release()
