"""A scripted run is judged before its end only if its final phase would be slow."""

import math

import pytest

import checker
from checker.history import NEMESIS, Recorder
from cluster.places.sim.loop import VirtualLoop
from fencepost.basics.run_folder import RunFolder
from fencepost.runs import event_loop, phases
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.early_end import EarlyEnd
from fencepost.runs.interrupts import Interrupts
from fencepost.scenario import load
from tests.checker import script


@pytest.mark.parametrize(
    ("rival", "final", "expected", "judgements", "stops"),
    [
        ("fail", "ok", False, 0, False),
        ("ok", "ok", False, 0, False),
        ("fail", "fail", False, 1, False),
        ("ok", "fail", False, 1, True),
        ("ok", "ok", True, 1, True),
    ],
)
def test_only_a_violation_in_the_steps_ends_the_run(rival, final, expected, judgements, stops, tmp_path, monkeypatch):
    judged, interrupts, history = [], Interrupts(), Recorder(iter(range(100)).__next__)
    monkeypatch.setattr(StoredRun, "judge", lambda _, steps: judged.append(steps) or checker.check(steps))
    observe = EarlyEnd(RunFolder(tmp_path), interrupts, expected=expected)

    def acquire(client, outcome):
        observe(history.append(client, "invoke", "acquire", key="k", value={"lease_ms": 1000}))
        answer = {"value": {"token": client + 1}} if outcome == "ok" else {"error": "held"}
        observe(history.append(client, outcome, "acquire", key="k", **answer))

    acquire(0, "ok")
    acquire(1, rival)
    observe(history.append(NEMESIS, "info", "phase", value={"name": "recovery"}))
    acquire(2, final)
    acquire(3, final)
    assert (len(judged), interrupts.stop.is_set()) == (judgements, stops)


@pytest.mark.parametrize(
    ("before", "shown_s", "stops_s"),
    [
        ("", 4, 7),
        ("", math.inf, None),
        ("1 acquire k lease_ms=60000\n1 ok\n", 4, None),
        ("1 acquire other lease_ms=1000 wait_ms=60000\n", 4, None),
    ],
    ids=["stuck", "first run", "rightly refused", "an open call"],
)
def test_a_rerun_ends_once_it_has_repeated_a_stuck_lock(before, shown_s, stops_s, tmp_path, monkeypatch):
    options, interrupts = checker.Options(promises=checker.Promises()), Interrupts()
    monkeypatch.setattr(StoredRun, "judge", lambda _, steps: checker.check(steps, ["available"], options))
    observe = EarlyEnd(RunFolder(tmp_path), interrupts, expected=True, shown_s=shown_s)
    refusals = (f"@ {second}\n0 acquire k lease_ms=1000 wait_ms=0\n0 fail held" for second in range(1, 12, 2))
    events = script.events(before + "\n".join(refusals))
    assert next((one.time // 10**9 for one in events if observe(one) or interrupts.stop.is_set()), None) == stops_s


def test_an_observer_gets_a_whole_history_even_if_the_run_inherits_calls(tmp_path):
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 9/s, lease: 500ms, hold: 9ms}"
    (tmp_path / "s.yaml").write_text(f"place: sim\nnodes: 3\ntime_limit: 1s\nworkload: {workload}\n")
    seen, folder, earlier = [], RunFolder(tmp_path), Recorder(lambda: 0)
    run = phases.Run(load(tmp_path / "s.yaml"), folder, Interrupts(), seen.append, lambda _: None)
    run.earlier = [earlier.append(0, type, "inspect", key="old") for type in ("invoke", "fail")]
    event_loop.run(run.run(), VirtualLoop)
    assert seen[0].key == "old"
    assert [event.index for event in seen] == [event.index for event in checker.read(folder.history).events]
