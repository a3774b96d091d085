"""Writes `issue.md`, which describes a violation for an issue tracker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from checker.history import Event
from fencepost import vocabulary
from fencepost.atomic_files import write_text
from fencepost.report import explanation, node_logs
from fencepost.report.bug_entry import escaped
from fencepost.report.explanation import Step
from fencepost.run_folder import RunFolder
from fencepost.runs.results.stored_run import StoredRun

#: Longer scenarios are only attached.
SCENARIO_LINES_MAX = 40


def write(folder: RunFolder, results: Mapping[str, Any], events: Sequence[Event]) -> None:
    """Write the run's `issue.md` about the worst violation in the results, if there is one. Raises OSError."""
    for violation in explanation.worst_first(results)[:1]:
        stored = StoredRun(folder)
        told = explanation.explain_finding(*violation, events, stored.drawing_options, stored.wire)
        write_text(folder.issue, "\n".join(_lines(folder, explanation.with_logs(told, folder))) + "\n")


def steps(explanation: Sequence[Step]) -> str:
    """Return the steps of an explanation as a numbered Markdown list."""
    lines = (f"{step.time / 1e9:.3f} s: **{escaped(step.what)}**{escaped(step.more)}" for step in explanation)
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, 1))


def logs(lines: Sequence[str]) -> str:
    """Return a Markdown section with the lines of `node_logs.as_text`, if any. Nothing can end an indented block."""
    return "".join(["## What the nodes logged\n\n", *(f"    {line}\n" for line in lines), "\n"]) if lines else ""


def _lines(folder: RunFolder, explanation: explanation.Explanation) -> Iterator[str]:
    subject, recorded = folder.subject(), folder.recorded()
    yield f"# {escaped(f'{subject.release}: {explanation.headline}' if subject else explanation.headline)}\n"
    happened = steps(explanation.steps)
    yield f"Failed check: {vocabulary.check(explanation.claim)} (`{explanation.claim}`).\n"
    yield f"## What happened\n\n{happened}\n"
    if explanation.requests is not None:
        yield from ("## Requests\n", *(f"    {line}" for line in explanation.requests.lines()), "")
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
