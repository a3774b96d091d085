"""Each known bug is found in its recording, and the correct locks beside them hold."""

import pytest

from tests.fencepost.locktest.recorded_locks import BROKEN, LOCKS

pytestmark = pytest.mark.slow

EXCLUSION = "mutual-exclusion"
#: By recording: the claims of its failures.
BUGS = {
    "crashing": {"crashes"},
    "pid_25": {"available"},
    "filelock_601": {EXCLUSION},
    "racy-free": {EXCLUSION},
    "racy-expired": {EXCLUSION},
    "token-first": {"fencing", EXCLUSION},
    "open-on-500": {EXCLUSION},
    "k8s-patch": {EXCLUSION},
    "slots": {"permits"},
    "FreesNextPermit": {"permits"},
    "FreesNextSession": {EXCLUSION},
    "semaphore-stale": {"permits"},
    "pals-pool": {"errors"},
    "aiozk": {"timely"},
    "soft-read-write": {"answers"},
    "async-file-lock": {"errors", "timely"},
    "UnlinksFirst": {EXCLUSION},
    "UnlinksWithFcntl": {EXCLUSION},
    "ChecksPath": {EXCLUSION},
    "UnlinksLast": {EXCLUSION},
    "ReleasesUnguarded": {EXCLUSION},
    "RenewsUnguarded": {EXCLUSION},
    "round1-lock04": {EXCLUSION},
    "round1-lock18": {"told"},
    "round2-lock03": {EXCLUSION},
    "round2-lock05": {"permits"},
    "round2-lock12": {"timely"},
    "ElectionOverwrites": {"answers"},
    "round2-lock13": {EXCLUSION},
}
#: By recording: a part of the names of the cases that must hold.
CORRECT = {
    "CorrectRenew": "renew.EVAL",
    "odd": "error-reply",
    "k8s-correct": "contend",
    "k8s-survives-errors": ".error-",
    "Flock": "-KEY.",
    "Lease": "-KEY",
    "Atomic": "er-lease",
    "retried-renewal": "hold-late",
    "retried-election": "callback-raises",
    "lock-delay": "at-expiry",
    "permit-delay": "at-expiry",
    "session-delay": "at-expiry.release",  # a paused holder that keeps its grant rightly overlaps the next
    "round2-lock02": "reacquires",
    "round2-lock13-subsecond": "subsecond-lease",
}


@pytest.mark.parametrize("name", [name for name in BROKEN if name in LOCKS])
def test_a_planted_bug_is_found_at_its_request(name, result_of):
    result = result_of(name)
    *others, failure = result.failures
    assert (result.exit_code, BROKEN[name] in failure.request) == (1, True), failure
    assert len(others) <= (name == "LostWakeup")  # it has two bugs


@pytest.mark.parametrize("name", BUGS)
def test_a_subtle_bug_is_found(name, result_of):
    result = result_of(name)
    assert result.exit_code == 1, result.summary
    assert BUGS[name] & {failure.claim for failure in result.failures}, result.failures


@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_lock_holds(name, result_of):
    result = result_of(name)
    assert (result.exit_code, {case.state for case in result.cases if CORRECT[name] in case.name}) == (0, {"held"})


def test_a_deadlock_without_faults_is_not_filed_under_a_lost_request(result_of):
    entries = {failure.cases for failure in result_of("kazoo_649").failures}
    assert entries == {("contend-waiting",), ("refused.delete.drop-request",)}


def test_a_deadlock_of_two_waiters_shows_in_the_one_order_that_has_it(result_of):
    result = result_of("kazoo_649-queue")
    assert [failure.cases for failure in result.failures] == [("sequence.0acq-0qrw",)]
    assert {"sequence.0acq-0qww", "sequence.0acq-0qwr"} <= {case.name for case in result.cases if case.state == "held"}


def test_two_threads_with_one_session_are_prominent(result_of):
    assert [case.name for case in result_of("shared-session").cases if case.overlap] == [
        "threads",
        "threads-renewal",
    ]


@pytest.mark.parametrize(
    ("name", "claim", "request_", "function", "mistake"),
    [
        ("GetThenExpire", EXCLUSION, "PEXPIRE in renew", "renew", "check then act"),
        ("ContenderCapsExpiry", EXCLUSION, "PEXPIRE in a contended acquire", "attempt", "check then act"),
        ("ReleasesUnguarded", EXCLUSION, "unlink KEY in release", "release", "check then act"),
        ("ChecksPath", EXCLUSION, "flock KEY in acquire", "release", "a deleted lock file"),
        ("soft-state-file", "timely", "write KEY.state in acquire", "_poll_until_acquired", None),
    ],
)
def test_a_race_is_named_with_its_request_and_line(name, claim, request_, function, mistake, result_of):
    (one,) = (one for one in result_of(name).failures if one.request)
    found = one.claim, one.request, one.source.frames[0].function, one.mistake and one.mistake.name
    assert found == (claim, request_, function, mistake)


@pytest.mark.parametrize(
    ("name", "case", "call"),
    [
        ("FreesNextHolder", "release", "release"),
        ("RenewalKeepsDelay", "renew", "renew"),
        ("ComparesClients", "reacquire", "release"),
    ],
)
def test_a_stale_expiry_is_found_and_no_call_on_another_lock_is_blamed(name, case, call, result_of):
    (failure,) = result_of(name).failures
    assert (failure.claim, failure.cases, failure.request) == (EXCLUSION, (f"at-expiry.{case}",), None)
    assert f"client 0's {call} had succeeded" in failure.seen


@pytest.mark.parametrize(("name", "early"), [("WatchdogOverwrites", "held"), ("Overwrites", "broken")])
def test_a_renewal_is_also_delayed_when_no_retry_can_save_the_lock(name, early, result_of):
    result = result_of(name)
    states = {case.name.partition(".")[2]: case.state for case in result.cases}
    assert (states["SET.hold-request"], states["SET.hold-late"], len(result.failures)) == (early, "broken", 1)
    assert result.failures[0].source.frames[0].function == "renew"


def test_a_correct_watchdog_may_lose_its_lock_to_a_late_renewal(result_of):
    result = result_of("retried-watchdog")
    assert (result.exit_code, [case.state for case in result.cases if "hold-late" in case.name]) == (
        0,
        ["not promised"],
    )


def test_a_late_renewal_is_seen_to_cut_and_to_stretch_a_lease(result_of):
    broken = {one.name.rpartition(".")[2] for one in result_of("GetThenExpire").cases if one.state == "broken"}
    assert broken == {"longer-lease", "shorter-lease"}


def test_only_a_leftover_from_another_host_blocks_filelock(result_of):
    states = {one.name: one.state for one in result_of("soft-state-file").cases}
    assert [states[f"acquire.write-KEY-state.{fault}"] for fault in ("kill", "kill-elsewhere")] == ["held", "broken"]


def test_a_lock_with_one_lease_per_client_is_not_blamed_for_ignoring_another(result_of):
    result = result_of("PerClientLease")
    assert (result.failures, [one.state for one in result.cases if "-lease" in one.name]) == ([], ["not promised"])


def test_a_sleep_in_the_event_loop_is_noted_with_its_line(result_of):
    assert [note for note in result_of("aioredis_1016").notes if "time.sleep at aioredis/lock.py:" in note]


def test_only_a_gateways_page_ends_a_campaign_that_parses_errors(result_of):
    result = result_of("k8s-error-page")
    states = {case.name.rpartition(".")[2]: case.state for case in result.cases if ".error-" in case.name}
    assert states == {"error-reply": "held", "error-page": "broken"}
    (failure,) = result.failures
    assert (failure.claim, failure.mistake.name) == (EXCLUSION, "an election that ends silently")
    assert "JSONDecodeError" in failure.mistake.seen


@pytest.mark.parametrize(("name", "counts"), [("dbmutex", ["2"]), ("CorrectWatchdog", [])])
def test_one_note_counts_the_contradicted_answers_of_all_cases(name, counts, result_of):
    notes = (note for note in result_of(name).notes if "answers: definite" in note)
    assert [word for note in notes for word in note.split() if word.isdigit()] == counts
