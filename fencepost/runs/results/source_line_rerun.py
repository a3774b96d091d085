"""Gives the entries of a script's run their source lines, from a second run in which the clients are traced.

Tracing can slow a call through a large framework by a second, which would hide a race or a short lease. So the first
run is not traced, and it alone gives the verdict. The second adds a line only if it shows the same mistake. The clients
of a file lock are traced from the start: all their requests pass through Fencepost's hooks anyway.

A script without faults has no proxies, so its first run cannot show a mistake in the requests. The second records them,
and then gives the cause too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

import checker
from cluster.libraries.adapter_metadata import Adapter
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.mistakes import NO_HEARTBEAT, Mistake
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.run_entries import LibraryRun
from fencepost.runs import recording_proxies
from fencepost.runs.results import analysis, bug_report
from fencepost.runs.results.outcome import Outcome
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import Scenario, adapters

NOTICE = "running the steps once more to find the source line; Ctrl-C skips that"
_EXPLANATION = ("where", "cause", "fix", "docs", "seen", "hint", "shown_as", "at_fault")
IN_RERUN = "in a traced rerun"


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
    entries = bug_entry.read(outcome.folder.path)
    if all(entry.at_fault == bug_entry.SERVER for entry in entries):
        return False
    adapter = scripted_adapter(scenario)
    if adapter is None or adapter.program is not None or is_traced_at_once(scenario):
        return False
    if any(map(_needs_replies, entries)):
        return scenario.workload.wire is not False
    return any(_may_get_line(blame, scenario) for blame in _blames(outcome))


def _needs_replies(entry: BugEntry) -> bool:
    """Return whether an entry has two causes, of which only the server's replies could rule one out."""
    return bool(entry.diagnosis and entry.cause) and not entry.at_fault


def _blames(outcome: Outcome) -> Iterator[Blame]:
    """Yield the evidence of each violation that has an entry without a diagnosis."""
    folder = outcome.folder
    run = LibraryRun(checker.read(folder.history).events, StoredRun(folder).wire)
    for entry in bug_entry.read(folder.path):
        for _, finding in explanation.in_reading_order(outcome.to_dict(), entry.claim)[:1]:
            if not entry.diagnosis and (blame := run.blame_of_script(finding, on_files=False)) is not None:
                yield blame


def _may_get_line(blame: Blame, scenario: Scenario) -> bool:
    if blame.server_faults and blame.cited[-1].outcome == "info":  # no request makes a client guilty of an outage
        return source_lines.may_find(blame)
    gains_requests = not blame.wire and with_requests(scenario).workload.wire
    return bool(gains_requests) or source_lines.may_find(blame)


def with_requests(scenario: Scenario, entries: Sequence[BugEntry] = ()) -> Scenario:
    """Return the scenario of the second run, which records requests unless that is declined or would alter a fault.

    That risk is taken if the first run's `entries` need the replies. An altered fault may only cost their explanation.
    """
    is_worth_it = recording_proxies.change_no_fault(scenario) or any(map(_needs_replies, entries))
    if scenario.workload.wire is not None or not is_worth_it:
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
        says_more = bool(other.where or (other.cause and not entry.cause))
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
        if not recorded:
            if other.cause not in ("", entry.cause):
                explained = replace(explained, cause=f"in a traced rerun, {other.cause}")
            explained = explained.shown_with(*bug_entry.labelled("Rerun", _steps_with_requests(other)))
        is_of_rerun = other.seen not in ("", entry.seen)  # the stored history does not show it
        return replace(explained, seen=f"in a traced rerun, {other.seen}") if is_of_rerun else explained
    return entry


def _steps_with_requests(entry: BugEntry) -> list[str]:
    """Return the lines of a rerun's `Seen` that have requests. Its cause rests on them, and the first run has none."""
    return [step for step, evidence in zip(entry.steps, entry.evidence, strict=True) if evidence.requests]
