"""What a `fencepost test` still has to run, and how much time it has for that.

A case is listed once, however often it is repeated, so the total does not grow from the moment that it is known. The
cuts before a cluster's disk calls are known only once a case has recorded those calls, so room is reserved for them.
Only a thorough test can exceed that. Cases that are still open when the test ends were left out.
"""

from __future__ import annotations

import math
import time
from dataclasses import dataclass, field

from fencepost.campaigns.locktest.cases.case_scenario import Case


@dataclass(slots=True)
class Agenda:
    #: When the test must end, on the clock of `time.monotonic`.
    deadline_s: float = math.inf
    #: Whether every case is listed. Most are known only once the traces have recorded the lock's requests.
    complete: bool = False
    open: dict[str, Case] = field(default_factory=dict)
    #: How many more cases may yet be listed.
    reserved: int = 0
    #: What holds the test up, other than its cases.
    waiting_for: str = ""
    #: The seconds that the open cases need, whatever the time limit; None until there is a sound estimate.
    needed_s: float | None = None
    #: The seconds that the open cases need which come first on a replicated service; 0 if none is open.
    required_s: float = 0
    #: The seconds of the unfinished runs that a verdict may depend on, in series. It needs no measurement.
    owed_s: float = 0
    #: The latest estimate of the whole test's seconds, from a time when cases did not fit; else 0.
    whole_s: float = 0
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
        """Note that a case has run, or need not run. It counts in the total either way."""
        self._listed.add(name)
        self.open.pop(name, None)

    def clear(self) -> None:
        self.complete = False
        self.open = {}
        self._listed = set()

    @property
    def total(self) -> int:
        return len(self._listed) + self.reserved

    @property
    def done(self) -> int:
        return len(self._listed) - len(self.open)

    @property
    def spare_s(self) -> float:
        return self.deadline_s - time.monotonic()
