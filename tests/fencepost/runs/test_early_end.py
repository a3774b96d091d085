"""A scripted run is judged before its end only if its final phase would be slow."""

import pytest

import checker
from checker.history import NEMESIS, Recorder
from fencepost.run_folder import RunFolder
from fencepost.runs.early_end import EarlyEnd
from fencepost.runs.interrupts import Interrupts
from fencepost.runs.results.stored_run import StoredRun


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
