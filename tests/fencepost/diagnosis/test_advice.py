"""An entry names a line, a mistake or a hint only if its run shows it."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from fencepost.campaigns.locktest.pages.bug_entries import entry_of
from fencepost.results.diagnosis import culprit, mistakes, observations
from tests.fencepost.locktest.constructed_runs import EXPIRED, STUCK, blame, fault, grant, refused
from tests.fencepost.locktest.replay import replayed

EXCLUSION = "mutual-exclusion"
SURVIVES = ("restart", "failover", "minority")


@pytest.mark.slow
def test_a_call_that_the_program_repeats_is_no_blind_retry(result_of):
    (failure,) = result_of("aioredlock_43").failures
    assert {part.mistake.name for part in failure.parts} == {"renewal without an owner check"}
    assert {part.id for part in failure.parts} == {"f3f922f5", "f6735f56", "f571b87a", "fcc3dc4e"}


def test_a_server_s_fault_gets_no_line_and_an_exception_its_text(tmp_path):
    failures = {failure.id: failure for failure in replayed("tooz_1708836", tmp_path).failures}
    stalled = entry_of(failures["f50bb1d2"], tmp_path)
    assert (stalled.where, stalled.fix, stalled.hint, "disk-stall" in str(stalled.steps)) == ((), "", "", True)
    raised = failures["f05ffc64"]
    assert (raised.shown_claim, raised.source.frames[0].function) == ("errors", "__init__")
    assert "ToozError: Not Found" in raised.seen
    assert "before the wait" in raised.hint


@pytest.mark.slow
def test_a_lease_that_a_wait_used_up_is_one_bug_on_a_cluster_too(result_of):
    (failure,) = result_of("mongolock_3").failures
    assert failure.mistake.name == "a lease that starts before the wait"
    assert {part.id for part in failure.also} == {"f016ce68", "f3138d7a", "fc78c770", "f6c147fb"}
    twice = replace(failure, also=(*failure.also, replace(failure.also[0], id="f0000001")))
    assert len(entry_of(twice).more) == len(entry_of(failure).more)
    assert all(part.id in entry_of(twice).text() for part in twice.also)


@pytest.mark.slow
def test_creating_a_file_is_no_check(result_of):
    (failure,) = result_of("filelock_551-empty").failures
    assert failure.mistake.name == "an empty lock file"


@pytest.mark.slow
def test_a_forked_child_s_release_is_blamed_and_not_the_next_acquire(result_of):
    (failure,) = (one for one in result_of("forked-flock").failures if "fork-exit" in one.cases)
    assert failure.source.frames[0].function == "_release"


@pytest.mark.live
@pytest.mark.slow
def test_a_cluster_that_does_not_serve_again_is_no_stuck_lock(tmp_path):
    test = replayed("pysyncobj", tmp_path, only=("cluster.power-one",))
    outages = [failure for failure in (*test.failures, *test.unconfirmed) if failure.claim == "available"]
    assert {outage.shown_claim for outage in outages} == {"recovery"}
    # lock2 never serves again, although the other nodes do, so declaring a slower recovery would not help.
    assert not any(outage.hint for outage in outages)
    assert all("503" in str(entry_of(outage, tmp_path).steps) for outage in outages)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "word"),
    [
        ("LostWakeup", "subscribing"),
        ("walrus_110", "expiry"),
        ("CrossesReplies", "connection"),
        ("SetThenExpire", "expiry"),
        ("GivesUpAGrant", "undo"),
        ("WatchdogDies", "renewal"),
        ("EntersAfterTenSeconds", "refuses"),
        ("filelock_640", "cancelled"),
        ("round1-lock06", "check again"),
        ("round2-lock08", "connection"),
        ("round2-lock16", "reply to each renewal"),
        ("round2-lock20", "durably"),
        ("redis_py_489", "several holders share"),
        ("round2-lock12", "limit of 0"),
        ("round2-lock13", "new owner"),
    ],
)
def test_a_hint_comes_with_its_evidence(name, word, result_of):
    result = result_of(name)
    entry = entry_of(result.failures[0], Path(result.folder), drawn=False)
    assert word in entry.hint
    assert entry.steps


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        "round2-lock03",
        "FreesNextSession",
        "ComparesClients",
        "racy-free",
        "round2-lock05",
        pytest.param("kubernetes", marks=pytest.mark.slow),
        "crashing",
    ],
)
def test_without_evidence_there_is_no_advice(name, result_of):
    entry = entry_of(result_of(name).failures[0])
    assert (entry.where, entry.fix, entry.hint) == ((), "", "")


def waits(tenths):
    return "> 3 PING; " * tenths


WAITER = (
    f"{grant(1)}; 0 acquire k lease_ms=6000 wait_ms=9000; > 0 SET nil; {waits(30)}1 release k; 1 ok; > 0 SET OK; 0 ok"
)
LOOKALIKES = {
    "a clock that shifts afterwards": f"{grant(0)}; {grant(1)}; {fault('client-clock', 'client-1')}",
    "a grant that the survivors knew": f"{grant(0)}; {fault('kill', 'n1')}; {refused(1)}; {grant(1)}",
    "a refused release": f"{EXPIRED}; {grant(1)}; 0 release k; > 0 EVAL 0; 0 fail not-held; {grant(2)}",
    "a release that left the lock": f"{EXPIRED}; {grant(1)}; 0 release k; > 0 EVAL; 0 ok; {refused(2)}; {grant(2)}",
    "a repeated read": f"{grant(1)}; 0 acquire k; unanswered 0 GET; > 0 GET; > 0 SET; 0 ok",
    "a handshake is no check": f"0 acquire k; > 0 CLIENT; held 0 SET; {grant(1)}; delivered 0 SET; 0 ok",
    "a refused acquire that reads": f"0 acquire k; held 0 GET; {grant(1)}; delivered 0 GET; 0 fail; {grant(2)}",
    "an overwrite is no refusal": "0 acquire k lease_ms=9000; > 0 HSET 1; 0 ok; 1 acquire k; > 1 HSET 0; 1 ok",
    "a waiter's lock that ends sooner": f"{WAITER}; {grant(2)}",
    "a waiter's lock that ends later": f"{WAITER}; {waits(38)}{refused(2)}; {grant(2)}",
    "a waiter's lock that a fault ends": f"{WAITER}; {fault('pause', 'n1')}; {waits(28)}{grant(2)}",
}


@pytest.mark.parametrize("name", LOOKALIKES)
def test_what_only_resembles_a_mistake_gets_no_advice(name):
    found = blame(EXCLUSION, LOOKALIKES[name], survives=SURVIVES)
    assert (mistakes.recognize(found), observations.observe(found).hint) == (None, "")


def test_a_repeated_token_is_not_blamed_on_the_release_of_a_holder_in_between():
    turn = "{0} acquire k lease_ms=9000; > {0} SET; {0} ok token={1}; {0} release k token={1}; > {0} EVAL 1; {0} ok"
    turns = (turn.format(client, token) for client, token in enumerate((2, 3, 2)))
    assert mistakes.recognize(blame("fencing", "; ".join(turns), tokens="per-key")) is None


def test_a_waiter_s_lock_that_ends_one_lease_after_it_asked():
    assert blame(EXCLUSION, f"{WAITER}; {waits(28)}{grant(2)}").spent_wait.process == 0


def exits(client, requests):
    event = 'nemesis client-kill {"fault": "f", "targets": ["client-%d"], "detail": {"shape": "exit"}, %s}'
    before, after = (event % (client, rest) for rest in ('"action": "inject"', '"action": "injected", "evidence": "x"'))
    return f"{before}; {requests}; {after}"


@pytest.mark.parametrize(("requests", "blamed"), [("> 1 DEL 1", True), ("> 1 GET value", False)])
def test_an_exit_hook_is_blamed_only_if_it_wrote(requests, blamed):
    found = blame(EXCLUSION, f"{grant(0)}; {refused(1)}; {exits(1, requests)}; {grant(2)}")
    at_fault = culprit.find(found)
    assert (at_fault and at_fault.call.f) == ("exit" if blamed else None)
    assert bool(observations.observe(found).hint) is blamed


def test_a_lock_that_a_restarted_server_keeps_gets_no_line():
    healed = 'nemesis kill {"fault": "f", "action": "healed", "targets": ["n1"]}'
    found = blame("available", f"{fault('kill', 'n1')}; {healed}; {waits(400)}{grant(0, 100)}; {STUCK}")
    assert culprit.find(found) is None
