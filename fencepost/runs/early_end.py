"""Ends a scripted run whose steps have shown a violation, if its final phase would take long.

On a lock that works, the final phase takes a few round trips, which is less than judging the history twice. On one that
the steps have broken, it waits for leases and retries. So the steps are judged only at the first sign of that.

A rerun is judged once more, soon after the time at which the first run had shown its violation. The remaining steps of
a stuck lock would only wait for its lease.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import NamedTuple

import checker
from checker.bounds import SETTLE_NS
from checker.claims.node_exits import EXIT
from checker.history import Event
from checker.service.outages import OUTAGE
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.interrupts import Interrupts
from workloads.interpreter import KILLED

REASON = "the steps showed a violation"


class StoppedEarly(NamedTuple):
    """Tells another process that a run stopped itself, so that its final phase shows nothing."""

    reason: str


class EarlyEnd:
    """An observer of the events of the run in `folder`. If a violation is `expected`, it waits for no sign.

    With `checks`, only a violation of one of them ends the run.
    """

    def __init__(
        self,
        folder: RunFolder,
        interrupts: Interrupts,
        *,
        expected: bool,
        shown_s: float = math.inf,
        checks: Collection[str] = (),
    ) -> None:
        self._folder, self._interrupts = folder, interrupts
        self._checks = checks
        self._steps: list[Event] = []
        self._steps_over, self._troubled = False, expected
        # What exempts a delay, such as CPU starvation, is recorded only after it.
        self._due_ns = shown_s * 1e9 + SETTLE_NS

    def __call__(self, event: Event) -> None:
        # The final phase itself kills a client, to try a fresh one.
        failed = isinstance(event.process, int) and event.type in ("fail", "info") and event.error != KILLED
        self._troubled |= event.f == EXIT or (failed and self._steps_over)
        if self._steps or not self._steps_over:
            # The final phase's first calls stay in the history, and may explain the last refusal of the steps.
            self._steps.append(event)
        if not self._steps_over:
            self._steps_over = event.f == "phase" and (event.value or {}).get("name") == "recovery"
            if failed and event.time > self._due_ns:
                self._due_ns, history = math.inf, checker.History.of(self._steps)
                if all(one.completion for one in history.operations):
                    self._judge(history)
        if self._steps_over and self._troubled and self._steps:
            steps, self._steps = self._steps, []
            self._judge(checker.History.of(steps))

    def _judge(self, history: checker.History) -> None:
        results = StoredRun(self._folder).judge(history)
        findings = (finding for claim in results.violated for finding in results.claims[claim].findings)
        # Only the final phase can tell a late recovery from none.
        violated = [finding.claim for finding in findings if finding.data.get("kind") != OUTAGE]
        if set(violated).intersection(self._checks or violated):
            self._interrupts.stop_early(REASON)
