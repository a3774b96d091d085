"""Estimates how long the open cases of a test need, and which of them its time limit leaves out.

Request cases and cluster cases are estimated apart. The *rate* of each group is the seconds of work that it has done
per second so far, which is about the number of its cases that run in parallel.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Collection, Sequence

from checker.parallel import usable_cpus
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.campaigns.locktest.planning.next_cases import STARVED, Job, Value
from fencepost.campaigns.locktest.running.load import CLUSTER_CORES_MAX

#: Until the request cases of a replicated service have run for this long, their traces show how many end in a second.
RATE_KNOWN_S = 30


class Forecast:
    def __init__(self, agenda: Agenda) -> None:
        self._agenda = agenda
        self._clusters_min = max(1, usable_cpus() // CLUSTER_CORES_MAX)
        #: When the first run of each case began.
        self._began_s: dict[str, float] = {}
        #: When each trace ended.
        self._traced_s: list[float] = []
        #: Whether the request cases wait, or have waited, for required faults.
        self._were_held = False

    def begin(self, job: Job) -> None:
        self._began_s.setdefault(job.name, time.monotonic())
        self._were_held |= job.required

    def end(self, job: Job) -> None:
        if job.value is Value.URGENT and not job.on_cluster and job.question is None:
            self._traced_s.append(time.monotonic())

    def update(self, planned: Sequence[Job], waiting: Sequence[Job], running: Collection[Job]) -> None:
        """Write the estimates to the agenda."""
        agenda = self._agenda
        agenda.needed_s = None
        agenda.required_s = self._planned_required_s(waiting, running)
        agenda.owed_s = _owed_s([*waiting, *running])
        agenda.beyond_limit = []
        ends_s = [0.0]
        # The cluster cases come first, because the request cases wait for the required ones.
        for on_cluster in sorted({job.on_cluster for job in (*waiting, *running)}, reverse=True):
            begun = [job for job in planned if job.on_cluster is on_cluster and job.name in self._began_s]
            queue = [job for job in waiting if job.on_cluster is on_cluster]
            if not self._is_measured(begun, queue):
                return
            if on_cluster:
                ends = self._cluster_ends(begun, queue, sum(job.on_cluster for job in running))
                agenda.required_s = max((end_s for job, end_s in ends if job.required), default=0)
            else:
                ends = self._request_ends(begun, queue)
            ends_s += (end_s for _, end_s in ends)
        agenda.needed_s = max(ends_s)

    def _planned_required_s(self, waiting: Sequence[Job], running: Collection[Job]) -> float:
        """Return the seconds of the required faults as planned. A short test may end before it has measured one."""
        left_s = [self._left_s(job) for job in running if job.required]
        queued_s = sum(job.seconds for job in waiting if job.required)
        return (sum(left_s) + queued_s) / max(len(left_s), self._clusters_min)

    def _cluster_ends(self, begun: Sequence[Job], queue: Sequence[Job], clusters: int) -> list[tuple[Job, float]]:
        ends = [(job, self._left_s(job)) for job in begun]
        rate = max(self._rate(begun), clusters)
        return ends + self._ends(queue, rate, start_s=sum(left_s for _, left_s in ends) / rate)

    def _request_ends(self, begun: Sequence[Job], queue: Sequence[Job]) -> list[tuple[Job, float]]:
        ends = [(job, self._left_s(job)) for job in begun]
        return ends + self._ends(queue, self._request_rate(begun, queue), start_s=self._agenda.required_s)

    def _request_rate(self, begun: Sequence[Job], queue: Sequence[Job]) -> float:
        if not (self._were_held and self._traced_s and queue):
            return self._rate(begun)
        # The traces ran long before the other cases, so the wait for the required faults lies between them.
        later = [job for job in begun if job.value is not Value.URGENT]
        if later and time.monotonic() - min(self._began_s[job.name] for job in later) > RATE_KNOWN_S:
            return self._rate(later)
        each_s = (self._traced_s[-1] - min(self._began_s.values())) / len(self._traced_s)
        mean_s = statistics.fmean(job.seconds for job in queue)
        return mean_s / each_s if mean_s and each_s else self._rate(begun)

    def _is_measured(self, begun: Sequence[Job], queue: Sequence[Job]) -> bool:
        """Return whether a case has ended, and none is open on whose result the plan or its durations depend."""
        unfinished = [job for job in begun if job.name in self._agenda.open]
        failovers = [job for job in queue if job.required and job.question is None]
        measuring = any(job.value is Value.URGENT for job in (*unfinished, *failovers))
        return self._agenda.complete and len(unfinished) < len(begun) and not measuring

    def _left_s(self, begun: Job) -> float:
        if begun.name not in self._agenda.open:
            return 0
        return max(0, begun.seconds - (time.monotonic() - self._began_s[begun.name]))

    def _rate(self, begun: Sequence[Job]) -> float:
        done_s = sum(job.seconds - self._left_s(job) for job in begun)
        elapsed_s = time.monotonic() - min(self._began_s[job.name] for job in begun)
        return max(1, done_s / elapsed_s)

    def _ends(self, queue: Sequence[Job], rate: float, start_s: float) -> list[tuple[Job, float]]:
        """Return each job with the seconds until its end, and list those in the agenda that end after its deadline."""
        agenda = self._agenda
        ends = []
        for job in queue:
            end_s = start_s + job.seconds
            ends.append((job, end_s))
            if end_s > agenda.spare_s and job.name in agenda.open:
                agenda.beyond_limit.append(job.case)
            start_s += job.seconds / rate
        return ends


def _owed_s(jobs: Sequence[Job]) -> float:
    if not any(map(_is_owed, jobs)):
        return 0
    # The other required faults may run first.
    return sum(job.seconds for job in jobs if job.required or _is_owed(job))


def _is_owed(job: Job) -> bool:
    is_rerun = job.question not in (None, STARVED)
    return is_rerun or job.case.essential or job.value is Value.URGENT
