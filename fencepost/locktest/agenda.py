"""What a `fencepost test` still has to run, and how much time it has for that.

A case is listed once, however often it is repeated, so the total does not grow from the moment that it is known. The
cuts before a cluster's disk calls are known only once a case has recorded those calls, so room is reserved for them.
Only a thorough test can exceed that. Cases that are still open when the test ends were left out.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from cluster.plurals import counted
from fencepost.locktest.cases.case_scenario import Case


@dataclass(slots=True)
class Agenda:
    #: When the test must end, on the clock of `time.monotonic`.
    deadline_s: float = math.inf
    #: Whether every case is listed. Most are known only once the traces have recorded the lock's requests.
    complete: bool = False
    open: dict[str, Case] = field(default_factory=dict)
    #: Functions that return the seconds that each part of the test still needs; None while one cannot tell.
    estimates: list[Callable[[], float | None]] = field(default_factory=list)
    #: Whether those parts run at the same time.
    concurrent: bool = False
    #: How many more cases may yet be listed.
    reserved: int = 0
    #: Why open cases will not run, by name. The others lack only time.
    reasons: dict[str, str] = field(default_factory=dict)
    #: What holds the test up, other than its cases.
    waiting_for: str = ""
    #: The seconds that the open cases need, whatever the time limit; None until there is a sound estimate.
    needed_s: float | None = None
    #: The open cases that are not expected to fit into the time limit.
    beyond_limit: list[Case] = field(default_factory=list)
    _listed: set[str] = field(default_factory=set)

    def add(self, case: Case) -> None:
        """List a case, and those that follow it."""
        self._listed.add(case.name)
        self.open[case.name] = case
        for later in case.then:
            self.add(later)

    def close(self, name: str) -> None:
        """Note that a case has run, or need not run."""
        self.open.pop(name, None)

    def drop(self, case: Case) -> None:
        """Close a case that need not run, and those that would follow it."""
        self.close(case.name)
        for later in case.then:
            self.drop(later)

    @property
    def total(self) -> int:
        return len(self._listed) + self.reserved

    @property
    def done(self) -> int:
        return len(self._listed) - len(self.open.keys() - self.reasons.keys())

    @property
    def spare_s(self) -> float:
        return self.deadline_s - time.monotonic()

    def left_s(self) -> float | None:
        """Return the seconds until the test ends; None if there is no estimate yet."""
        parts = [estimate() for estimate in self.estimates]
        known = [seconds for seconds in parts if seconds is not None]
        if not self.complete or not parts or len(known) < len(parts):
            return None
        return max(0, min(self.spare_s, max(known) if self.concurrent else sum(known)))

    def progress(self) -> str:
        if not self._listed:
            return "starting the server"
        closed = len(self._listed) - len(self.open)
        if not self.complete:
            return f"{counted(closed, 'case')} done, recording the lock's requests"
        done = f"{closed} of {counted(self.total, 'case')}"
        if not self.open:
            return f"{done}, finishing"
        if (left_s := self.left_s()) is None:
            return done
        rounded = f"{round(left_s / 60)} min" if left_s >= 90 else f"{10 * math.ceil(left_s / 10) or 10} s"
        return f"{done}, about {rounded} left"
