"""Remembers the best races that a cluster's searches have composed, so that each night goes on from the last.

The file lies in the findings directory, because that is what a CI job keeps between nights. Without it, a search
begins from the scripts again.
"""

from __future__ import annotations

import logging
from pathlib import Path

import msgspec

from fencepost.basics.atomic_files import write_json
from fencepost.results.lock_test import LockTestResult
from nemesis.walk.move_names import race_of

logger = logging.getLogger(__name__)

FILE = "races.json"
#: By the title of a suite's entry.
_Races = dict[str, list[str]]


class RaceLedger:
    def __init__(self, findings: Path) -> None:
        self._path = findings / FILE

    def best(self, title: str) -> tuple[str, ...]:
        """Return the races that this release can run. Another one may have written the file."""
        return tuple(filter(race_of, self._read().get(title, ())))

    def add(self, title: str, test: LockTestResult) -> None:
        if test.search is None or not test.search.composed_races:
            return
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            write_json(self._path, self._read() | {title: test.search.best_races})
        except OSError as problem:  # the suite's results still count
            logger.warning("the next search will not have this one's best races: %s: %s", self._path, problem)

    def _read(self) -> _Races:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=_Races)
        except (OSError, msgspec.DecodeError):
            return {}
