"""Estimates how long the open cases of a test need, and which of them its time limit leaves out.

Request cases and cluster cases are estimated apart. The *rate* of each group is the seconds of work that it has done
per second so far, which is about the number of its cases that run in parallel.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence

from fencepost.locktest.planning.agenda import Agenda
from fencepost.locktest.planning.next_cases import Job, Value


class Forecast:
    def __init__(self, agenda: Agenda) -> None:
        self._agenda = agenda
        #: When the first run of each case began.
        self._began_s: dict[str, float] = {}

    def begin(self, job: Job) -> None:
        self._began_s.setdefault(job.name, time.monotonic())

    def update(self, planned: Sequence[Job], waiting: Sequence[Job], running: Collection[Job]) -> None:
        """Write the estimates to the agenda."""
        agenda = self._agenda
        agenda.needed_s = None
        agenda.beyond_limit = []
        ends_s = [0.0]
        for on_cluster in sorted({job.on_cluster for job in (*waiting, *running)}):
            begun = [job for job in planned if job.on_cluster is on_cluster and job.name in self._began_s]
            if not self._is_measured(begun):
                return
            ends_s += map(self._left_s, begun)
            ends_s += self._ends_s([job for job in waiting if job.on_cluster is on_cluster], self._rate(begun))
        agenda.needed_s = max(ends_s)

    def _is_measured(self, begun: Sequence[Job]) -> bool:
        """Return whether a case has ended, and none still runs on whose result the plan or its durations depend."""
        unfinished = [job for job in begun if job.name in self._agenda.open]
        measuring = any(job.value is Value.URGENT for job in unfinished)
        return self._agenda.complete and len(unfinished) < len(begun) and not measuring

    def _left_s(self, begun: Job) -> float:
        if begun.name not in self._agenda.open:
            return 0
        return max(0, begun.seconds - (time.monotonic() - self._began_s[begun.name]))

    def _rate(self, begun: Sequence[Job]) -> float:
        done_s = sum(job.seconds - self._left_s(job) for job in begun)
        elapsed_s = time.monotonic() - min(self._began_s[job.name] for job in begun)
        return max(1, done_s / elapsed_s)

    def _ends_s(self, waiting: Sequence[Job], rate: float) -> list[float]:
        """Return in how many seconds each job ends, and list those in the agenda that end after its deadline."""
        agenda = self._agenda
        ends_s = []
        start_s = 0.0
        for job in waiting:
            ends_s.append(start_s + job.seconds)
            if ends_s[-1] > agenda.spare_s and job.name in agenda.open:
                agenda.beyond_limit.append(job.case)
            start_s += job.seconds / rate
        return ends_s
