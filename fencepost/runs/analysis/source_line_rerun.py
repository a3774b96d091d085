"""Gives the entries of a script's run their source lines, from a second run in which the clients are traced.

Tracing can slow a call through a large framework by a second, which would hide a race or a short lease. So the first
run is not traced, and it alone gives the verdict. The second adds a line only if it shows the same mistake. The clients
of a file lock are traced from the start: all their requests pass through Fencepost's hooks anyway.

Many scripts run without proxies, which could alter a fault. The second run records their requests. The entry shows
those if the same check failed again, and gets the cause that they show.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from dataclasses import replace

import checker
from cluster.libraries.adapter_metadata import Adapter
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import dead_nodes, source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.mistakes import NO_HEARTBEAT, Mistake
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.run_entries import LibraryRun
from fencepost.runs.analysis import analysis, bug_report
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import Scenario, adapters

NOTICE = "running the steps once more for their requests and source lines; Ctrl-C skips that"
_EXPLANATION = ("where", "cause", "fix", "docs", "seen", "hint", "shown_as", "at_fault")
ROW = "Rerun"
IN_RERUN = "in a traced rerun"


def scripted_adapter(scenario: Scenario) -> Adapter | None:
    """Return the adapter if the scenario is a script of a library."""
    return adapters.for_scenario(scenario) if scenario.workload.steps else None


def is_traced_at_once(scenario: Scenario) -> bool:
    return scenario.system == "files" and scripted_adapter(scenario) is not None


def is_useful(outcome: Outcome) -> bool:
    """Return whether a traced run could add a line, a cause or the requests."""
    scenario = outcome.scenario
    if outcome.failure is not None or outcome.signal is not None:
        return False
    if scenario.repeat > 1 or scenario.workload.load:  # a race may take minutes to show again
        return False
    adapter = scripted_adapter(scenario)
    if adapter is None or is_traced_at_once(scenario):
        return False
    of_clients = (blame for entry, blame in _blames(outcome) if not entry.diagnosis)
    return _gains_requests(outcome) or (adapter.program is None and any(map(source_lines.may_find, of_clients)))


def _needs_replies(entry: BugEntry) -> bool:
    """Return whether an entry has two causes, of which only the server's replies could rule one out."""
    return bool(entry.diagnosis and entry.cause) and not entry.at_fault


def _blames(outcome: Outcome) -> Iterator[tuple[BugEntry, Blame]]:
    """Yield each entry that cites a call, with the evidence of its violation."""
    if outcome.results is None:
        return
    folder = outcome.folder
    run = LibraryRun(checker.read(folder.history).events, StoredRun(folder).wire)
    for entry in bug_entry.read(folder.path):
        for _, finding in explanation.in_reading_order(outcome.results, entry.claim)[:1]:
            if (blame := run.blame_of_script(finding, on_files=False)) is not None:
                yield entry, blame


def _gains_requests(outcome: Outcome) -> bool:
    """Return whether the first run lacks requests that a reader needs, and that proxies could record."""
    scenario = outcome.scenario
    if scenario.workload.wire is not None or outcome.folder.wire.exists():
        return False
    if any(fault.linked_clients for fault in scenario.nemesis):  # a proxy would bypass the link
        return False
    return any(_needs_requests(entry, blame) for entry, blame in _blames(outcome))


def _needs_requests(entry: BugEntry, blame: Blame) -> bool:
    """Return whether an entry is worth a second run. Requests add nothing to a server's outage or known mistake."""
    if entry.diagnosis and entry.cause:
        return _needs_replies(entry)
    is_outage = bool(blame.server_faults) and blame.cited[-1].outcome == "info"
    # Only without a proxy does a trace show which node a client kept connecting to.
    return not is_outage and dead_nodes.outlasted_failover(blame) is None


def with_requests(outcome: Outcome) -> Scenario:
    """Return the scenario of the second run. If its proxies alter a fault, that costs only the explanation."""
    scenario = outcome.scenario
    return replace(scenario, workload=replace(scenario.workload, wire=True)) if _gains_requests(outcome) else scenario


def add_lines(outcome: Outcome, rerun: RunFolder) -> None:
    """Copy the lines of the rerun's entries into the first run's entries, issue and report. Raises OSError."""
    folder = outcome.folder
    traced = bug_entry.read(rerun.path)
    recorded = folder.wire.exists()
    for file in (rerun.history, rerun.wire):  # the evidence of what is copied
        if file.exists():
            shutil.copyfile(file, folder.path / f"rerun-{file.name}")
    bug_entry.write(folder.path, [with_line(one, traced, recorded=recorded) for one in bug_entry.read(folder.path)])
    events = checker.read(folder.history).events
    bug_report.write(folder, outcome.to_dict(), events)
    analysis.write_report(folder.report, events, outcome.to_dict(), analysis.run_info(outcome))


def with_line(entry: BugEntry, traced: Sequence[BugEntry], *, recorded: bool = True) -> BugEntry:
    """Return the entry with what the traced run adds: its explanation, and requests unless they were `recorded`."""
    again = next((other for other in traced if other.claim == entry.claim or other.kind == entry.kind), None)
    lines = [] if recorded or again is None else _steps_with_requests(again)
    return _explained(entry, traced, recorded=recorded).shown_with(*bug_entry.labelled(ROW, lines))


def _explained(entry: BugEntry, traced: Sequence[BugEntry], *, recorded: bool) -> BugEntry:
    """Return the entry with the explanation of a traced one that has its claim, clients and cause, if there is one.

    Unless the first run has `recorded` its requests, the lack of a cause says nothing.
    """
    for other in traced:
        says_more = bool(other.where or (other.cause and not entry.cause and not entry.diagnosis))
        same_cause = other.cause == entry.cause or not (recorded or entry.cause)
        if _needs_replies(entry):
            says_more = same_cause = bool(other.at_fault and other.cause)
        if not says_more or not same_cause or (other.claim != entry.claim and other.kind != entry.kind):
            continue
        if (other.claim, other.clients) != (entry.claim, entry.clients):
            # Two holders may have come about in another way, but an exception is the same in any client.
            if entry.safety or not other.where:
                continue
            return replace(entry, where=(f"{other.place} {IN_RERUN}", *other.where[1:]), at_fault=other.at_fault)
        explained = replace(entry, **{field: getattr(other, field) for field in _EXPLANATION})
        if other.docs == Mistake(NO_HEARTBEAT, "").page or (other.diagnosis and other.diagnosis == entry.diagnosis):
            explained = replace(explained, sentence=other.sentence)
        if not recorded and other.cause not in ("", entry.cause):
            explained = replace(explained, cause=f"in a traced rerun, {other.cause}")
        is_of_rerun = other.seen not in ("", entry.seen)  # the stored history does not show it
        return replace(explained, seen=f"in a traced rerun, {other.seen}") if is_of_rerun else explained
    return entry


def _steps_with_requests(entry: BugEntry) -> list[str]:
    """Return a rerun's requests under a heading, with its faults and leaders, which may be on other nodes."""
    if not any(evidence.requests for evidence in entry.evidence):
        return []
    return ["a second run failed too, and recorded [request -> reply]:", *entry.brief.marked_steps]
