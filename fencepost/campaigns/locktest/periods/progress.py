"""The progress line of a search."""

from __future__ import annotations

import math
from collections.abc import Callable

from cluster.plurals import counted
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.campaigns.locktest.planning.progress import CaseProgress
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.output.console.progress import bar


class SearchProgress(CaseProgress):
    """`searcher` returns None until the search has begun."""

    def __init__(self, state: LockTestState, limit_s: float, searcher: Callable[[], Searcher | None]) -> None:
        super().__init__(state)
        self._limit_s = limit_s
        self._searcher = searcher

    def line(self) -> str:
        parts = [_clock(self.elapsed_s)]
        if math.isfinite(self._limit_s):
            done_s = min(self.elapsed_s, self._limit_s)
            parts = [f"{bar(int(done_s), int(self._limit_s), 10)} {parts[0]} of {_clock(self._limit_s)}"]
        if self.doing or (searcher := self._searcher()) is None:
            return "  ".join([*parts, self.doing or "waiting for the servers to start"])
        totals = searcher.totals
        clusters = list(searcher.clusters)
        # The totals grow only when a period ends, so a rate would seem to fall during each.
        checked = [counted(totals.faults.total(), "fault"), counted(totals.calls, "call")]
        if totals.leader_changes:
            checked.append(counted(totals.leader_changes, "leader change"))
        parts += [counted(len(clusters), "cluster"), f"checked: {', '.join(checked)}"]
        if self.bugs:
            parts.append(counted(self.bugs, "bug"))
        if any(one.is_trial for one in clusters):
            parts.append("confirming a bug")
        return "  ".join(parts)


def _clock(seconds: float) -> str:
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes}:{rest:02}"
