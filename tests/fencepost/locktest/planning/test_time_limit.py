"""Which jobs may start near the end of a time limit."""

import pytest

from fencepost.campaigns.locktest.planning.next_cases import Job, Value
from fencepost.campaigns.locktest.planning.time_limit import TimeLeft

BOOT_S = 30
JOBS = {
    "required": Job("required", None, "", 40, Value.REQUIRED, on_cluster=True),
    "cluster": Job("cluster", None, "", 40, Value.NEW_FAULT, on_cluster=True),
    "ready": Job("ready", None, "", 40, Value.NEW_FAULT, on_cluster=True, has_cluster=True),
    "repeat": Job("repeat", None, "", 40, Value.RERUN, on_cluster=True, question="gap"),
    "request": Job("request", None, "", 5),
    "alone": Job("alone", None, "", 20, Value.QUIET, question="starvation", quiet=True),
}


@pytest.mark.parametrize(
    ("waiting", "left_s", "starved", "admitted"),
    [
        ("required cluster request", 150, False, "required cluster request"),
        ("required cluster request", 130, False, "required request"),
        ("required cluster request", 30, False, "request"),
        ("cluster repeat request", 220, False, "cluster repeat request"),
        ("cluster repeat request", 200, False, "repeat request"),
        ("cluster repeat request", 70, False, "repeat"),
        ("request alone", 35, True, "request alone"),
        ("request alone", 28, True, "alone"),
        ("cluster", 130, False, ""),
        ("cluster ready", 130, False, "ready"),
        ("ready", 100, False, ""),
    ],
)
def test_time_is_kept_for_repeats(waiting, left_s, starved, admitted):
    time_left = TimeLeft(left_s, left_s, BOOT_S, starved, used_a_cluster=True)
    assert [job.name for job in time_left.fitting([JOBS[name] for name in waiting.split()])] == admitted.split()


@pytest.mark.parametrize(("name", "left_s"), [("cluster", 50), ("request", 8)])
def test_a_job_without_time_for_its_repeat_runs_alone(name, left_s):
    (job,) = TimeLeft(left_s, left_s, BOOT_S, starved=True, used_a_cluster=False).fitting([JOBS[name]] * 2)
    assert job.quiet


@pytest.mark.parametrize(("left_s", "admitted"), [(65, 1), (55, 0)])
def test_a_request_case_of_a_slow_service_starts_only_if_both_of_its_repeats_fit(left_s, admitted):
    time_left = TimeLeft(left_s, left_s, BOOT_S, starved=False, used_a_cluster=True, overhead_s=15)
    assert time_left.fitting([JOBS["request"]]) == [JOBS["request"]] * admitted
