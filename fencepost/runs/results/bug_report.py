"""Stores the entry of a run's violation, and writes `issue.md`, which describes it for an issue tracker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from checker import Finding, History
from checker.history import Event
from fencepost import vocabulary
from fencepost.atomic_files import write_text
from fencepost.diagnosis import clusters, mistakes
from fencepost.report import bug_entry, explanation, node_logs, request_diagram, run_entries
from fencepost.report.bug_entry import BugEntry, escaped
from fencepost.report.explanation import Step
from fencepost.report.history_view import HistoryView
from fencepost.run_folder import RunFolder
from fencepost.runs.results.stored_run import StoredRun

#: Longer scenarios are only attached.
SCENARIO_LINES_MAX = 40


def write(folder: RunFolder, results: Mapping[str, Any], events: Sequence[Event]) -> None:
    """Write `issue.md` about the run's first entry. Raises OSError.

    A run without an entry gets that of the worst violation in the results, if there is one.
    """
    entry = next(iter(bug_entry.read(folder.path)), None)
    for claim, finding in explanation.worst_first(results, entry.claim if entry else None)[:1]:
        stored = StoredRun(folder)
        told = explanation.explain_finding(claim, finding, events, stored.drawing_options, stored.wire)
        if entry is None:
            entry = entry_of(folder, finding, told, events)
            bug_entry.write(folder.path, [entry])
        write_text(folder.issue, "\n".join(_lines(folder, entry, explanation.with_logs(told, folder))) + "\n")


def entry_of(folder: RunFolder, finding: Finding, told: explanation.Explanation, events: Sequence[Event]) -> BugEntry:
    """Return the entry of a violation in a run that is no case of a test."""
    stored = StoredRun(folder)
    blame = run_entries.LibraryRun(events, stored.wire).blame(finding) if stored.wire else None
    entry = run_entries.entry_of(finding, told, blame)
    if blame is not None and mistakes.blames_client(mistakes.recognize(blame)):
        return entry
    options = stored.drawing_options
    if options.promises is not None and not folder.section("library"):  # a built-in client stays with its node
        options = replace(options, promises=replace(options.promises, connects_to="assigned"))
    diagnosis = clusters.diagnose(finding, History.of(events), options.promises)
    if diagnosis is None:
        return entry
    drawn = entry.diagram or request_diagram.diagram(finding, HistoryView.of(events, options), ())
    return bug_entry.diagnosed(diagnosis, replace(entry, diagram=drawn), folder)


def steps(explanation: Sequence[Step]) -> str:
    """Return the steps of an explanation as a numbered Markdown list."""
    lines = (f"{step.time / 1e9:.3f} s: **{escaped(step.what)}**{escaped(step.more)}" for step in explanation)
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, 1))


def logs(lines: Sequence[str]) -> str:
    """Return a Markdown section with the lines of `node_logs.as_text`, if any. Nothing can end an indented block."""
    return "".join(["## What the nodes logged\n\n", *(f"    {line}\n" for line in lines), "\n"]) if lines else ""


def _lines(folder: RunFolder, entry: BugEntry, explanation: explanation.Explanation) -> Iterator[str]:
    subject, recorded = folder.subject(), folder.recorded()
    yield f"# {escaped(f'{subject.release}: {entry.sentence}' if subject else entry.sentence)}\n"
    yield f"Failed check: {vocabulary.check(entry.claim)} (`{entry.claim}`).\n"
    yield entry.markdown()
    if explanation.steps:
        yield f"## What happened\n\n{steps(explanation.steps)}\n"
    yield logs(node_logs.as_text(explanation.logs)) + "## Versions\n"
    facts = {
        "Tested": subject and subject.label,
        "Commit": subject and subject.commit,
        "SHA-256": subject and subject.sha256,
        "Server": folder.section("system").get("version"),
        "Clients' Python": folder.section("library").get("python"),
        "Fencepost": f"{recorded.get('fencepost')} on {recorded.get('platform')}",
    }
    yield from (f"- {name}: {escaped(str(value))}" for name, value in facts.items() if value)
    yield "\n## To reproduce\n\nInstall Fencepost and the server, then run this inside the attached directory."
    yield "Exit code 1 means that a violation occurred.\n\n    fencepost repro repro.yaml --times 5"
    scenario = folder.repro.read_text("utf-8").splitlines()
    if len(scenario) <= SCENARIO_LINES_MAX:
        yield "\n`repro.yaml`:\n"
        yield from (f"    {line}" for line in scenario)
