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
        running = [counts for one in clusters if (counts := one.running)]
        for counts in running:
            counts.update()
        faults = totals.faults.total() + sum(counts.faults for counts in running)
        calls = totals.calls + sum(counts.calls for counts in running)
        parts += [counted(len(clusters), "cluster"), f"{counted(faults, 'fault')}, {counted(calls, 'call')}"]
        if self.bugs:
            parts.append(counted(self.bugs, "bug"))
        if any(one.is_trial for one in clusters):
            parts.append("confirming a bug")
        elif all(one.booting for one in clusters):
            parts.append("starting the nodes")
        elif move := next((counts.move for counts in running if counts.move), ""):
            parts.append(f"now: {move}")
        return "  ".join(parts)


def _clock(seconds: float) -> str:
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes}:{rest:02}"
