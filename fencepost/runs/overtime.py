"""Prolongs a run's final phase for as long as more failed calls are all that its verdict lacks.

The phase estimates when a lock must work again, but only the checker knows what the faults still exempt: a new leader
may have restarted a lease, and TCP may stay silent after a cut. A test repeats an undecided case instead.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import checker
from checker.service.outages import UNRECOVERED
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis.stored_run import StoredRun

#: TCP's longest pause between two retransmissions.
OVERTIME_S_MAX = 120.0
#: The first extension. Each further one doubles the overtime, so a history is judged only a few times.
FIRST_S = 7.5


def needs_time(results: checker.Results) -> bool:
    """Return whether a history is undecided because it ends before its lock had to work again."""
    if results.violated:
        return False
    return any(
        finding.data.get("kind") == UNRECOVERED for claim in results.claims.values() for finding in claim.findings
    )


class Overtime:
    """`judge` checks the run's history so far."""

    def __init__(self, judge: Callable[[], checker.Results]) -> None:
        self._judge = judge
        self._granted_s = 0.0
        self._until_s = 0.0

    @classmethod
    def of_run(cls, folder: RunFolder) -> Overtime:
        def judge() -> checker.Results:
            run = StoredRun(folder)
            return run.judge(rules=run.planned_rules)  # the nodes' evidence is incomplete

        return cls(judge)

    async def is_granted(self) -> bool:
        """Return whether clients that have had their time should keep trying."""
        time = asyncio.get_running_loop().time
        if time() < self._until_s:
            return True
        if self._granted_s >= OVERTIME_S_MAX:
            return False
        # The event loop also runs the proxies, which must not stall.
        if not needs_time(await asyncio.to_thread(self._judge)):
            return False
        extension_s = max(FIRST_S, self._granted_s)
        self._granted_s += extension_s
        self._until_s = time() + extension_s
        return True
