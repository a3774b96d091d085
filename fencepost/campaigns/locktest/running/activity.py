"""Sums up all runs of a search as they end, because the search deletes those that show nothing new."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from fencepost.basics.atomic_files import write_json
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.results.of_run import CaveatCounts, caveats

FILE = "activity.json"


class Activity(msgspec.Struct, frozen=True):
    """The checker's coverage counts over all runs, and for each kind of caveat the number of runs that had it."""

    coverage: dict[str, int] = {}
    caveats: dict[str, int] = {}


class CountingExecutor(Executor):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._counts: Counter[str] = Counter()
        self._caveats = CaveatCounts()

    async def run(self, *arguments: Any, **options: Any) -> Attempt:
        return self._counted(await super().run(*arguments, **options))

    def cancelled(self, *, only_proof: bool = True) -> Iterator[Attempt]:
        return map(self._counted, super().cancelled(only_proof=only_proof))

    def _counted(self, attempt: Attempt) -> Attempt:
        if (results := attempt.outcome.results) is not None:
            self._counts.update(results.coverage)
            self._caveats.add(caveats(results))
        return attempt

    def store_activity(self) -> None:
        activity = Activity(dict(self._counts), self._caveats.to_dict())
        write_json(self.folder.path / FILE, msgspec.to_builtins(activity))


def read(folder: Path) -> Activity:
    """Return the activity of the search in `folder`. It is empty if the search ended before its first run."""
    try:
        return msgspec.json.decode((folder / FILE).read_bytes(), type=Activity)
    except FileNotFoundError:
        return Activity()
