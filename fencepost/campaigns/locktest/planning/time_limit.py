"""Decides which of the waiting jobs may still start under a test's time limit.

An unclear run blocks the verdict until it has been repeated, alone if it lacked CPU. So time is kept for repeats:

1. No first run takes the time of a waiting repeat that needs a cluster, or the whole machine.
2. A first run starts only if its own repeat would fit as well. For the cheap request cases, this applies once any run
   has lacked CPU.
3. The request cases of a user's own replicated service take several times as long as their steps. They count with that
   overhead, and keep time for both of their repeats.
4. When no job passes those rules, one that fits without a repeat runs alone. A cluster case, or a request case with an
   overhead, does so only before the first cluster case: after that, it would risk a verdict for one more case.

Reruns, and the jobs on which the verdict or other cases depend, only have to fit themselves. The rerun of a suspect
always starts, even in the time that is kept for cluster cases: without it, the test has no verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from fencepost.campaigns.locktest.planning.next_cases import RUNS_MAX, STARVED, Job, Value


@dataclass(frozen=True, slots=True)
class TimeLeft:
    #: The seconds that are left for cluster cases, and for the others.
    clusters_s: float
    requests_s: float
    #: How long a cluster takes to start. Any run may need a new one.
    boot_s: float
    #: Whether a run of this test has lacked CPU.
    starved: bool
    #: Whether a cluster case has started.
    used_a_cluster: bool
    #: How much longer than its steps a request case takes; 0 unless the service is a user's own replicated one.
    overhead_s: float = 0

    def fitting(self, waiting: Sequence[Job]) -> list[Job]:
        """Return the jobs that may start, in their order."""
        possible = [job for job in waiting if self._fits(job)]
        kept_s = sum(self._run_s(job) for job in possible if _is_costly_repeat(job))
        safe = [job for job in possible if _is_needed(job) or self._leaves_time(job, kept_s)]
        if safe:
            return safe
        last = [job for job in possible if not (self._is_costly(job) and self.used_a_cluster)]
        return [replace(job, quiet=True) for job in last[:1]]

    def _left_s(self, job: Job) -> float:
        return self.clusters_s if job.on_cluster or job.decides else self.requests_s

    def _fits(self, job: Job) -> bool:
        if job.on_cluster and not (job.quiet or job.decides):
            return job.seconds < self.clusters_s
        # The estimate is rough, and the job costs nothing that another could use.
        return self._left_s(job) > 0

    def _is_costly(self, job: Job) -> bool:
        return job.on_cluster or self.overhead_s > 0

    def _run_s(self, job: Job) -> float:
        """Return the seconds of one run, with the start of a cluster that it may need."""
        return job.seconds + (self.boot_s if job.on_cluster else self.overhead_s)

    def _leaves_time(self, job: Job, kept_s: float) -> bool:
        if self.overhead_s and not job.on_cluster:
            kept_s += (RUNS_MAX - 1) * self._run_s(job)
        elif self.starved or job.on_cluster:
            kept_s += self._run_s(job)
        first_s = job.seconds if job.has_cluster else self._run_s(job)
        return not kept_s or first_s + kept_s < self._left_s(job)


def _is_costly_repeat(job: Job) -> bool:
    return job.quiet or (job.on_cluster and job.question is not None and job.confirms is None)


def _is_needed(job: Job) -> bool:
    is_rerun = job.question not in (None, STARVED)
    return is_rerun or job.value <= Value.REQUIRED or job.value is Value.RERUN
