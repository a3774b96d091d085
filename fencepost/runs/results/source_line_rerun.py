"""Gives the entries of a script's run their source lines, from a second run in which the clients are traced.

Tracing can slow a call through a large framework by a second, which would hide a race or a short lease. So the first
run is not traced, and it alone gives the verdict. The second adds a line only if it shows the same mistake. The clients
of a file lock are traced from the start: all their requests pass through Fencepost's hooks anyway.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import checker
from cluster.libraries.adapter_metadata import Adapter
from fencepost.report import bug_entry
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.runs.results import analysis, bug_report
from fencepost.runs.results.outcome import Outcome
from fencepost.scenario import Scenario, adapters

NOTICE = "running the steps once more to find the source line; Ctrl-C skips that"


def scripted_adapter(scenario: Scenario) -> Adapter | None:
    """Return the adapter if the scenario is a script of a library."""
    return adapters.for_scenario(scenario) if scenario.workload.steps else None


def is_traced_at_once(scenario: Scenario) -> bool:
    return scenario.system == "files" and scripted_adapter(scenario) is not None


def is_useful(outcome: Outcome) -> bool:
    """Return whether a traced run could add a line. A bug that is diagnosed in the servers has none."""
    scenario = outcome.scenario
    if outcome.failure is not None or outcome.signal is not None:
        return False
    if all(entry.diagnosis for entry in bug_entry.read(outcome.folder.path)):
        return False
    adapter = scripted_adapter(scenario)
    return adapter is not None and adapter.program is None and not is_traced_at_once(scenario)


def add_lines(outcome: Outcome, rerun: RunFolder) -> None:
    """Copy the lines of the rerun's entries into the first run's entries, issue and report. Raises OSError."""
    folder = outcome.folder
    traced = bug_entry.read(rerun.path)
    bug_entry.write(folder.path, [with_line(entry, traced) for entry in bug_entry.read(folder.path)])
    events = checker.read(folder.history).events
    bug_report.write(folder, outcome.to_dict(), events)
    analysis.write_report(folder.report, events, outcome.to_dict(), analysis.run_info(outcome))


def with_line(entry: BugEntry, traced: Sequence[BugEntry]) -> BugEntry:
    """Return the entry with the line of a traced one that has its claim and its cause, if there is such a one."""
    for other in traced:
        if other.where and (other.claim, other.cause) == (entry.claim, entry.cause):
            return replace(entry, where=other.where, seen=other.seen, hint=other.hint, shown_as=other.shown_as)
    return entry
