"""What the progress of a test says, in virtual time."""

from types import SimpleNamespace

from msgspec.structs import replace

from fencepost.campaigns.locktest.pages import summary
from fencepost.campaigns.locktest.planning import time_needed
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from tests.fencepost.locktest.planning.started_progress import started


def test_there_is_only_elapsed_time_until_an_estimate_is_sound():
    progress, agenda, now = started()
    now[0] = 105
    assert ("1:45" in progress.line(), "left" in progress.line(), progress.forecast()) == (True, False, None)
    agenda.needed_s = 540
    assert "9 min left" in progress.line()


def test_the_first_estimate_names_the_faults_that_will_not_fit_and_leaves_the_duration_to_the_result():
    progress, agenda, now = started()
    now[0], agenda.needed_s, agenda.spare_s = 300, 3300, 780
    agenda.beyond_limit = [agenda.open[name] for name in "bcd"]
    forecast = progress.forecast()
    assert [word in forecast for word in (" min", "partition", "failover", "reply lost")] == [False, True, True, False]
    assert not any(map(str.isdigit, forecast)), "the number of cases that will not fit is unknown"
    result = LockTestResult("lock", "", "", 0, 1080, "", {}, [], [], [], {}, [], left_out={"partition": ["b"]})
    [note] = time_needed.noted(result, Agenda(whole_s=agenda.whole_s)).notes
    assert "60 min" in note
    assert "left" not in progress.line()  # the limit is no estimate
    assert progress.forecast() is None


def test_the_required_faults_get_their_own_estimate_and_a_warning_if_they_do_not_fit():
    for spare_s, warns in ((300, False), (100, True)):
        progress, agenda, now = started()
        now[0], agenda.required_s, agenda.needed_s, agenda.spare_s = 120, 180, 780, spare_s
        forecast = progress.forecast()
        assert [word in forecast for word in (" 5 min", " 15 min", "--for")] == [True, True, warns]


def test_a_lack_of_time_is_reported_once_before_any_measurement_but_not_for_an_ageing_estimate():
    progress, agenda, _ = started()
    warned = []
    for agenda.required_s, agenda.spare_s in ((60, 70), (60, 50), (55, 40), (50, 30)):
        warned.append(bool(progress.forecast()))
    assert warned == [False, False, True, False]


def test_a_changed_total_or_cut_is_announced_without_a_second_duration():
    progress, agenda, _ = started()
    for name, value in (("needed_s", 540), ("total", 247), ("beyond_limit", [agenda.open["d"]])):
        setattr(agenda, name, value)
        assert (" min" in progress.forecast()) == (name == "needed_s")
        agenda.needed_s *= 2
        assert progress.forecast() is None


def test_each_kind_of_case_that_was_left_out_is_named():
    ran = [CaseResult("cluster.isolate.leader", "node isolated", "", State.HELD)]
    isolated = ["cluster.isolate.follower", "cluster.deposed.leader", "cluster.deposed.n1"]
    left_out = {"node isolated": isolated, "lock kept alive": ["kept"]}
    result = LockTestResult("lock", "", "", 0, 1, "", {}, [], [], [], {}, ran, left_out=left_out)
    named = " ".join(text for label, text in summary.of(result).remarks() if label == "Not tested")
    assert [named.count(kind) for kind in ("kept alive", "isolate (1 of 2)", "deposed (2 of 2)")] == [1, 1, 1]


def test_skipped_cases_have_one_count_and_are_listed_apart_from_those_that_never_ran():
    ran = [CaseResult(name, "node paused", "", State.NOT_EXERCISED, optional=name == "b") for name in "ab"]
    states = {"node paused": {"mutual-exclusion": State.NOT_EXERCISED}}
    result = LockTestResult("lock", "", "", 0, 1, "", states, [], [], [], {}, ran, left_out={"lock kept alive": ["c"]})
    lines = [text for label, text in summary.of(result).remarks() if label == "Not tested"]
    assert [("paused" in line, "renewals" in line) for line in lines] == [(True, False), (False, True)]
    assert ("2 skipped" in result.tally, "2 cases skipped" in result.summary) == (True, True)


def test_a_fault_that_is_partly_impossible_also_says_why_its_other_cases_did_not_run():
    result = LockTestResult("lock", "", "", 0, 1, "", {}, [], [], [], {}, [], left_out={"links fail": ["flapping"]})
    result = replace(result, not_tested={"links fail": "no proxy"}, left_out_reasons={"links fail": "no time"})
    lines = [text for label, text in summary.of(result).remarks() if label == "Not tested"]
    assert [("no time" in line, "no proxy" in line) for line in lines] == [(True, False), (False, True)]


def test_only_the_suite_advises_on_the_time_of_its_test():
    result, agenda = LockTestResult("lock", "", "", 3, 80, "", {}, [], [], [], {}, []), Agenda(deadline_s=80)
    alone = time_needed.noted(result, agenda)
    with time_needed.reported_to(print):
        in_suite = time_needed.noted(result, agenda)
    assert (len(alone.notes), in_suite.notes, in_suite.needs_s) == (1, [], alone.needs_s)


def test_a_standstill_says_what_it_waits_for():
    progress, agenda, now = started()
    assert "waiting" not in progress.line()
    now[0] = 10
    assert "waiting" in progress.line()
    agenda.waiting_for = "a cluster to start"
    assert agenda.waiting_for in progress.line()


def test_the_total_includes_the_cases_that_are_skipped_behind_a_bug():
    test_state = LockTestState()
    waiting, listed, unlisted = (SimpleNamespace(name=name, then=()) for name in "abc")
    for case in (waiting, listed):
        test_state.agenda.add(case)
    for case in (listed, unlisted):
        test_state.skip(case, "another case failed")
    assert (test_state.agenda.done, test_state.agenda.total) == (2, 3)
