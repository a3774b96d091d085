"""A run stops at the violation that its replay looks for, and at no other."""

import asyncio

import pytest

import checker
from fencepost.basics.run_folder import RunFolder
from fencepost.runs import violation_watch
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.interrupts import Interrupts
from tests.fencepost.diagnosis.cluster_histories import grant, history


@pytest.mark.parametrize(("wanted", "stops"), [("mutual-exclusion", True), ("resource", False)])
async def test_only_the_wanted_check_stops_a_run(tmp_path, monkeypatch, wanted, stops):
    loop = asyncio.get_running_loop()
    interrupts = Interrupts()
    events = history(grant(5, 1), grant(6, 2), grant(7, 3)).events
    watch = violation_watch.ViolationWatch(RunFolder(tmp_path), interrupts, [wanted], scripted=False)

    def judge(_, so_far, __):
        if len(so_far.events) == len(events):  # the watch went on after it had seen the violation
            loop.call_soon_threadsafe(interrupts.stop.set)
        elif len(so_far.events) == len(events) - 1:
            watch.observe(events[-1])
        return checker.check(so_far, ["mutual-exclusion"])

    monkeypatch.setattr(StoredRun, "planned_rules", None)
    monkeypatch.setattr(StoredRun, "judge", judge)
    monkeypatch.setattr(violation_watch, "INTERVAL_S", 0.01)
    monkeypatch.setattr(violation_watch, "SETTLE_NS", 0)
    for event in events[:-1]:
        watch.observe(event)
    await interrupts.stop.wait()
    watch.close()
    assert (interrupts.enough is not None) == stops
