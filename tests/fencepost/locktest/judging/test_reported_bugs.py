"""Today's rules, on recorded tests of locks with publicly reported bugs."""

import pytest

from fencepost.campaigns.locktest.pages.bug_entries import entry_of


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "case", "claim", "mistake"),
    [
        ("GivesUpAGrant", "combined.acquire-SET.hold-request.deadline", "available", None),
        ("EntersAfterTenSeconds", "wait-11s", "mutual-exclusion", None),
        ("CrossesReplies", "combined.acquire-SET.hold-reply.thread-other-key", "mutual-exclusion", None),
        ("dogpile-handover", "handover", "errors", None),
        ("pglocks", "exception", "errors", None),
        ("cashews", "acquire", "available", "failing open"),
        ("rq-scheduler", "late-renew", "mutual-exclusion", "renewal without an owner check"),
        ("null-is-a-grant", "acquire.SELECT-get_lock.error-reply", "mutual-exclusion", "failing open"),
    ],
)
def test_the_bug_has_its_own_entry(name, case, claim, mistake, result_of):
    result = result_of(name)
    entries = [(one.claim, one.mistake and one.mistake.name) for one in result.failures if case in one.cases]
    assert (result.exit_code, entries[:1]) == (1, [(claim, mistake)])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "claim", "function", "evidence"),
    [
        ("portalocker_115", "mutual-exclusion", "release", "tried to remove"),
        ("redis_py_621", "mutual-exclusion", "__enter__", "returned False"),
        ("python_redis_lock_35", "mutual-exclusion", "_lock_renewer", "sent SET"),
        ("filelock_640", "available", "_run_internal_method", "cancelled"),
        ("walrus_110", "available", "acquire", "waiting"),
        ("redis_py_498", "timely", "acquire", "waiting"),
    ],
)
def test_one_bug_is_one_entry_at_its_line(name, claim, function, evidence, result_of):
    # redis-py has a second bug, which its report does not name.
    (failure,) = (one for one in result_of(name).failures if name != "redis_py_498" or not one.mistake)
    source = failure.source
    assert (failure.claim, source.frames[0].function, evidence in source.did) == (claim, function, True)


@pytest.mark.slow
def test_a_removal_without_a_recorded_result_is_not_blamed(result_of):
    entry = entry_of(result_of("portalocker_115").failures[0])
    assert (entry.where, entry.at_fault, entry.hint, bool(entry.seen)) == ((), "", "", True)


@pytest.mark.slow
def test_an_unlimited_wait_that_gives_up_has_not_held(result_of):
    states = {one.name: one.state for one in result_of("python_redis_lock_35").cases}
    assert (states["wait-unlimited"], states["wait-unlimited-long"]) == ("held", "not exercised")


@pytest.mark.slow
def test_a_short_lease_is_not_blamed_on_the_faults_that_outlast_it(result_of):
    (failure,) = result_of("whole-seconds").failures
    assert (failure.claim, failure.request) == ("mutual-exclusion", None)
    assert failure.trigger.situation.startswith("no fault")
    assert failure.source is None  # the server may have ended the lease


@pytest.mark.slow
def test_two_bugs_at_one_request_are_two_entries(result_of):
    unsafe, stuck = result_of("checks-existence").failures
    assert (unsafe.claim, unsafe.source.frames[0].function, stuck.claim) == ("mutual-exclusion", "landed", "available")


@pytest.mark.slow
def test_two_bugs_with_one_symptom_at_different_lines_are_two_entries(result_of):
    failures = result_of("coredis").failures
    assert [(one.claim, one.source.frames[0].line) for one in failures] == [("available", 234), ("available", 126)]
