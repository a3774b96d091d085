"""Gives the entries of a script's run their source lines, from a second run in which the clients are traced.

Tracing can slow a call through a large framework by a second, which would hide a race or a short lease. So the first
run is not traced, and it alone gives the verdict. The second adds a line only if it shows the same mistake. The clients
of a file lock are traced from the start: all their requests pass through Fencepost's hooks anyway.

A script without faults has no proxies, so its first run cannot show a mistake in the requests. The second records them,
and then gives the cause too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

import checker
from cluster.libraries.adapter_metadata import Adapter
from fencepost.diagnosis import source_lines
from fencepost.diagnosis.blame import Blame
from fencepost.diagnosis.mistakes import NO_HEARTBEAT, Mistake
from fencepost.report import bug_entry, explanation
from fencepost.report.bug_entry import BugEntry
from fencepost.report.run_entries import LibraryRun
from fencepost.run_folder import RunFolder
from fencepost.runs import recording_proxies
from fencepost.runs.results import analysis, bug_report
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import Scenario, adapters

NOTICE = "running the steps once more to find the source line; Ctrl-C skips that"
_EXPLANATION = ("where", "cause", "fix", "docs", "seen", "hint", "shown_as")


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
    if scenario.repeat > 1 or scenario.workload.load:  # a race may take minutes to show again
        return False
    if all(entry.diagnosis for entry in bug_entry.read(outcome.folder.path)):
        return False
    adapter = scripted_adapter(scenario)
    if adapter is None or adapter.program is not None or is_traced_at_once(scenario):
        return False
    return any(_may_get_line(blame, scenario) for blame in _blames(outcome))


def _blames(outcome: Outcome) -> Iterator[Blame]:
    """Yield the evidence of each violation that has an entry without a diagnosis."""
    folder = outcome.folder
    run = LibraryRun(checker.read(folder.history).events, StoredRun(folder).wire)
    for entry in bug_entry.read(folder.path):
        for _, finding in explanation.in_reading_order(outcome.to_dict(), entry.claim)[:1]:
            if not entry.diagnosis and (blame := run.blame_of_script(finding, on_files=False)) is not None:
                yield blame


def _may_get_line(blame: Blame, scenario: Scenario) -> bool:
    gains_requests = not blame.wire and with_requests(scenario).workload.wire
    return bool(gains_requests) or source_lines.may_find(blame)


def with_requests(scenario: Scenario) -> Scenario:
    """Return the scenario of the second run, which records requests unless that is declined or would alter a fault."""
    if scenario.workload.wire is not None or not recording_proxies.change_no_fault(scenario):
        return scenario
    return replace(scenario, workload=replace(scenario.workload, wire=True))


def add_lines(outcome: Outcome, rerun: RunFolder) -> None:
    """Copy the lines of the rerun's entries into the first run's entries, issue and report. Raises OSError."""
    folder = outcome.folder
    traced = bug_entry.read(rerun.path)
    recorded = folder.wire.exists()
    bug_entry.write(folder.path, [with_line(one, traced, recorded=recorded) for one in bug_entry.read(folder.path)])
    events = checker.read(folder.history).events
    bug_report.write(folder, outcome.to_dict(), events)
    analysis.write_report(folder.report, events, outcome.to_dict(), analysis.run_info(outcome))


def with_line(entry: BugEntry, traced: Sequence[BugEntry], *, recorded: bool = True) -> BugEntry:
    """Return the entry with the explanation of a traced one that has its claim, clients and cause, if there is one.

    Unless the first run has `recorded` its requests, the lack of a cause says nothing.
    """
    for other in traced:
        says_more = other.where or (other.cause and not entry.cause)
        same_cause = other.cause == entry.cause or not (recorded or entry.cause)
        if says_more and same_cause and (other.claim, _clients(other)) == (entry.claim, _clients(entry)):
            explained = replace(entry, logs=(), **{field: getattr(other, field) for field in _EXPLANATION})
            if other.docs == Mistake(NO_HEARTBEAT, "").page:
                explained = replace(explained, sentence=other.sentence)
            if not recorded:
                explained = explained.shown_with(*bug_entry.labelled("Rerun", _steps_with_requests(other)))
            is_of_rerun = other.seen not in ("", entry.seen)  # the stored history does not show it
            return replace(explained, seen=f"in a traced rerun, {other.seen}") if is_of_rerun else explained
    return entry


def _steps_with_requests(entry: BugEntry) -> list[str]:
    """Return the lines of a rerun's `Seen` that have requests. Its cause rests on them, and the first run has none."""
    return [step for step, evidence in zip(entry.steps, entry.evidence, strict=True) if evidence.requests]


def _clients(entry: BugEntry) -> list[str]:
    return re.findall(r"[Cc]lient (\d+)", entry.sentence)
