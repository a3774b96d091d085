"""The report of a long run with a violation."""

from __future__ import annotations

from msgspec.structs import replace

import checker
from checker.history import NEMESIS
from fencepost.output.report import RunInfo, render
from tests.fencepost.synthetic import chaos
from tests.fencepost.violations import two_holders


def _renumbered(event):
    """Processes and fault IDs must differ from those of the violation."""
    if event.process != NEMESIS:
        return replace(event, process=event.process + 10)
    value = event.value or {}
    return replace(event, value={**value, "fault": f"other-{value['fault']}"}) if "fault" in value else event


def long_report(operations, folder=None):
    """Of some minutes on many keys, with the two holders of k1 among them."""
    keys = tuple(f"other{number}" for number in range(60))
    # More than are wanted, since the run ends with its time.
    load = chaos(operations=operations * 3 // 2, seconds=600, keys=keys)
    last = [event.index for event in load if event.type == "invoke"][operations]
    others = map(_renumbered, load[:last])
    mixed = sorted([*two_holders().events(), *others], key=lambda event: event.time)
    events = [replace(event, index=index) for index, event in enumerate(mixed)]
    results = checker.check(events, ["mutual-exclusion"]).to_dict()
    return render(events, results, RunInfo(title="night", folder=folder))
