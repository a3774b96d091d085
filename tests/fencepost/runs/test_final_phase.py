"""Whole runs of locks that stop working or are nested, with their controls."""

import json
import shutil
from pathlib import Path

import pytest
from msgspec import structs

import checker
from checker import run_warnings
from tests.checker import script
from tests.fencepost.typed import fencepost


def acquire(client, grant, lease_ms=4000):
    return {
        "client": client,
        "do": "acquire",
        "key": "k1",
        "value": {"lease_ms": lease_ms, "wait_ms": 0},
        "grant": grant,
    }


def release(client, grant):
    return {"client": client, "do": "release", "key": "k1", "grant": grant}


def in_order(*steps):
    return [
        {**step, "id": f"s{n}", **({"after": [f"s{n - 1}"]} if n else {"at": "0s"})} for n, step in enumerate(steps)
    ]


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    shutil.copy(Path(__file__).with_name("file_locks.py"), tmp_path)
    monkeypatch.chdir(tmp_path)


def run(steps, lease="4s", **fields):
    """Return the results and the history."""
    workload = {
        "kind": "mutex",
        "clients": 2,
        "keys": 1,
        "rate": "10/s",
        "lease": lease,
        "hold": "10ms",
        "steps": steps,
    }
    Path("case.yaml").write_text(json.dumps({"time_limit": "32s", "workload": workload, **fields}))
    fencepost("run", "case.yaml")
    results = next(Path("store").glob("*/*/results.json"))
    return json.loads(results.read_text()), checker.read(results.with_name("history.jsonl"))


@pytest.mark.live
def test_every_client_and_a_fresh_one_take_a_lock_that_was_left_held():
    results, history = run(in_order(acquire(1, "a")), library="file_locks:Flock")
    assert results["claims"]["available"]["verdict"] == "valid"
    assert [one.process for one in history.operations if one.f == "acquire" and one.outcome == "ok"] == [1, 0, 1, 2]


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("lock", "verdict"), [("Flock", "invalid"), ("Counting", "valid")])
def test_a_nested_release_must_not_free_the_lock(lock, verdict):
    steps = in_order(
        acquire(0, "a"), acquire(0, "b"), release(0, "b"), acquire(1, "c"), release(1, "c"), release(0, "a")
    )
    assert run(steps, library=f"file_locks:{lock}")[0]["verdict"] == verdict


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("lock", "kind"),
    [
        ("NeverReleases", "free-key"),
        pytest.param("OnlyExpires", "free-key", marks=pytest.mark.slow),
        pytest.param("OneClientBreaks", "keeps-failing", marks=pytest.mark.slow),
        pytest.param("StaleRelease", "keeps-failing", marks=pytest.mark.slow),
        pytest.param("ReleasesThenRaises", "keeps-failing", marks=pytest.mark.slow),
        pytest.param("NoNewClients", "keeps-failing", marks=pytest.mark.slow),
    ],
)
def test_a_lock_that_stops_working_is_invalid(lock, kind):
    results, _ = run(in_order(acquire(1, "a"), release(1, "a")), library=f"file_locks:{lock}")
    available = results["claims"]["available"]
    assert available["verdict"] == "invalid"
    assert available["findings"][0]["data"]["kind"] in (kind, "stuck")


@pytest.mark.live
@pytest.mark.slow
def test_a_story_that_has_shown_two_holders_does_not_wait_for_their_leases():
    steps = in_order({**acquire(0, "own", 20_000), "needs": "granted"}, acquire(1, "rival", 20_000))
    results, history = run(steps, library="file_locks:GrantsTwice")
    assert (results["verdict"], len(history.operations)) == ("invalid", 2)


@pytest.mark.live
def test_a_release_that_raises_once_is_tried_again():
    results, history = run(in_order(acquire(1, "a"), release(1, "a")), library="file_locks:ReloadsItsScript")
    assert results["claims"]["available"]["verdict"] == "valid"
    assert [one.outcome for one in history.operations if one.f == "release"] == ["ok", *["info", "ok"] * 2, "ok"]


@pytest.mark.live
@pytest.mark.slow
def test_a_release_that_frees_nothing_is_found_right_after_a_fault():
    steps = in_order(acquire(1, "a", 1000), release(1, "a"))
    workload = {"kind": "mutex", "clients": 2, "keys": 1, "rate": "10/s", "lease": "1s", "hold": "10ms", "steps": steps}
    fault = {"fault": "client-kill", "target": "all", "at": "1s", "for": "500ms"}
    results, _ = run(steps, library="file_locks:OnlyExpires", workload=workload, nemesis=[fault])
    assert results["claims"]["available"]["verdict"] == "invalid"


@pytest.mark.parametrize(
    ("error", "end_s", "warned"), [("abandoned", 9, True), ("no answer within 20 s", 20, True), ("abandoned", 1, False)]
)
def test_a_call_that_never_returns_is_a_caveat(error, end_s, warned):
    *events, last = script.events(f"0 acquire a\n@ {end_s}\n0 info")
    warnings = run_warnings.hangs(checker.History.of([*events, structs.replace(last, error=error)]).operations)
    assert any("1 call never returned" in warning for warning in warnings) is warned


@pytest.mark.live
@pytest.mark.slow
def test_a_short_lease_does_not_hide_a_release_that_frees_nothing():
    steps = [acquire(1, "a", lease_ms=200), release(1, "a")]
    results, _ = run(in_order(*steps), lease="200ms", library="file_locks:OnlyExpires")
    assert results["claims"]["available"]["verdict"] == "invalid"


@pytest.mark.live
@pytest.mark.slow
def test_a_second_release_that_the_api_does_not_offer_is_not_made():
    steps = in_order(acquire(0, "a"), release(0, "a"), acquire(1, "b"), release(0, "a"), release(1, "b"))
    results, history = run(steps, library="file_locks:Blocking")
    assert results["verdict"] == "valid"
    assert [one.error for one in history.operations if one.error] == ["unable"]


def test_lockd_may_restart_its_leases():
    steps = [{**acquire(0, "a", 20_000), "at": "1s"}, {**acquire(1, "b"), "at": "27s"}]
    kill = {"fault": "kill", "target": "all", "at": "12s", "for": "2s"}
    results, history = run(steps, place="sim", nodes=3, nemesis=[kill], checks=["available"])
    assert history.operations[1].error == "held"
    assert results["claims"]["available"]["verdict"] == "valid"


@pytest.mark.live
@pytest.mark.slow
def test_try_honours_unpromised():
    tried = fencepost("try", "file_locks:Blocking")
    assert tried.returncode == 0, tried.stdout
    assert "is not possible with this API" in tried.stdout


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("lock", "verdict"), [("RaisesOnce", "invalid"), ("ExpectsToRaise", "valid")])
def test_an_exception_without_a_fault_is_a_violation_unless_it_is_declared(lock, verdict):
    results, history = run(in_order(acquire(1, "a"), release(1, "a")), library=f"file_locks:{lock}")
    assert results["verdict"] == results["claims"]["errors"]["verdict"] == verdict
    assert [one.completion.value["reason"] for one in history.operations if one.outcome == "info"] == ["raised"]
