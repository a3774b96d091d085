"""Ends a scripted run whose steps have shown a violation, if its final phase would take long.

On a lock that works, the final phase takes a few round trips, which is less than judging the history twice. On one that
the steps have broken, it waits for leases and retries. So the steps are judged only at the first sign of that.
"""

from __future__ import annotations

import checker
from checker.claims.node_exits import EXIT
from checker.history import Event
from fencepost.run_folder import RunFolder
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.results.stored_run import StoredRun
from workloads.interpreter import KILLED

REASON = "the steps showed a violation"


class EarlyEnd:
    """An observer of the events of the run in `folder`. If a violation is `expected`, it waits for no sign."""

    def __init__(self, folder: RunFolder, interrupts: Interrupts, *, expected: bool) -> None:
        self._folder, self._interrupts = folder, interrupts
        self._steps: list[Event] = []
        self._steps_over, self._troubled = False, expected

    def __call__(self, event: Event) -> None:
        # The final phase itself kills a client, to try a fresh one.
        failed = isinstance(event.process, int) and event.type in ("fail", "info") and event.error != KILLED
        self._troubled |= event.f == EXIT or (failed and self._steps_over)
        if not self._steps_over:
            self._steps.append(event)
            self._steps_over = event.f == "phase" and (event.value or {}).get("name") == "recovery"
        if self._steps_over and self._troubled and self._steps:
            steps, self._steps = self._steps, []
            if StoredRun(self._folder).judge(checker.History.of(steps)).violated:
                self._interrupts.stop_early(REASON)
