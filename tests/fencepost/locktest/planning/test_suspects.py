"""Under a time limit, a violation that needs confirmation gets it before any new case."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from fencepost.campaigns.locktest.planning.next_cases import Done, Job, Value, next_cases
from fencepost.campaigns.locktest.planning.time_limit import TimeLeft
from tests.fencepost.locktest.judging.stated_runs import STUCK, UNSAFE, log_of, run

NEW = [Job(value.name, None, value.name, 5, value) for value in (Value.URGENT, Value.REQUIRED, Value.USUAL)]


def waiting(*causes, spare_s=60, **fields):
    job, shown = Job("case", SimpleNamespace(), "kind", 20, **fields), run(*causes)
    shown.attempt.case.optional = False
    done = Done(job, shown, job.case, [[(cause, job.case)] for cause in causes])
    return next_cases([*NEW, job], [done], [], log_of(shown), spare_s)


@pytest.mark.parametrize("fields", [{}, {"on_cluster": True}, {"shrinks": True}])
def test_a_suspect_comes_first_and_a_proven_bug_does_not(fields):
    assert waiting(UNSAFE, STUCK, **fields)[0].confirms == STUCK
    assert [job.name for job in waiting(UNSAFE, **fields)[:3]] == [job.name for job in NEW]


def test_without_a_limit_a_generated_case_is_shrunk_first():
    assert not any(job.confirms for job in waiting(STUCK, spare_s=float("inf"), shrinks=True))


@pytest.mark.parametrize("on_cluster", [False, True])
def test_a_suspect_gets_whatever_time_is_left(on_cluster):
    suspect = waiting(STUCK, on_cluster=on_cluster)[0]
    left = TimeLeft(clusters_s=15, requests_s=0, boot_s=5, starved=False, used_a_cluster=True)
    assert left.fitting([replace(suspect, decides=False), suspect]) == [suspect]
