"""Remembers which cases a test has run on earlier nights, so that short nights together cover it.

The file lies in the findings directory, because that is what a CI job keeps between nights. It lists a test only while
the suite's time is too short for it. Losing the file only restarts the rotation.
"""

from __future__ import annotations

import logging
from pathlib import Path

import msgspec

from fencepost.basics.atomic_files import write_json
from fencepost.results.lock_test import LockTestResult, State

logger = logging.getLogger(__name__)

FILE = "cases.json"
#: By the title of a suite's entry: the names of the cases that last ran in each suite run, the oldest first.
_Nights = dict[str, list[list[str]]]


class CaseLedger:
    def __init__(self, findings: Path) -> None:
        self._path = findings / FILE

    def earlier(self, title: str) -> tuple[frozenset[str], ...]:
        return tuple(map(frozenset, self._read().get(title, ())))

    def add(self, title: str, test: LockTestResult) -> None:
        """Record a finished test. A case without a result goes first again, like one that was left out."""
        nights = self._read()
        left_out = {name for names in test.left_out.values() for name in names}
        if left_out:
            older = (sorted(left_out.intersection(names)) for names in nights.get(title, ()))
            decided = [case.name for case in test.cases if case.state not in (State.UNKNOWN, State.ERROR)]
            nights[title] = [*filter(None, older), decided]
        elif title in nights and not test.problems:
            del nights[title]
        else:
            return
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            write_json(self._path, nights)
        except OSError as problem:  # the suite's results still count
            logger.warning("the next suite run will repeat these cases: %s: %s", self._path, problem)

    def _read(self) -> _Nights:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=_Nights)
        except (OSError, msgspec.DecodeError):
            return {}
