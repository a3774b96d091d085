"""A partition that the service's traffic got round is no fault, although its probes timed out."""

from unittest import mock

import pytest

from checker import timeline
from checker.verifier import fault_intervals
from cluster.errors import PlaceError
from cluster.places.sim.place import SimPlace
from nemesis.faults import partition
from tests.fencepost.runs.simulated_stories import FIRST
from tests.fencepost.runs.simulated_stories import perform as perform


@pytest.mark.parametrize(("second", "counted", "code"), [(None, 2, 0), ("a relay", 1, 3), (PlaceError("lost"), 1, 3)])
def test_only_a_cut_that_held_counts(perform, monkeypatch, second, counted, code):
    monkeypatch.setattr(partition, "SupportsTrafficEvidence", SimPlace)  # a protocol would remember the patched class
    monkeypatch.setattr(SimPlace, "detour", mock.AsyncMock(side_effect=[None, second]), raising=False)
    cut = "fault: partition, target: n2, for: 500ms"
    steps = f"{FIRST}, needs: granted", "after: two.healed, client: 0, do: release"
    run = perform(steps, [f"id: one, after: first, {cut}", f"id: two, after: one.healed, {cut}"])
    seen = timeline.Timeline.of(run.events)
    assert len(seen.faults) == len(list(fault_intervals.active(run.events))) == counted
    assert sum(fault.injected for fault in seen.logged) == counted
    assert not any(fault.took_effect for fault in seen.attempts)
    assert run.results.exit_code == code
