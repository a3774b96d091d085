"""The result of a test as one self-contained HTML page."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

import checker
from fencepost import report, vocabulary
from fencepost.atomic_files import document
from fencepost.locktest.blame import Blame
from fencepost.locktest.results import terminal
from fencepost.locktest.results.result import Failure, LockTestResult, Mistake
from fencepost.report import explanation, request_diagram
from fencepost.report.history_view import HistoryView
from fencepost.run_folder import RunFolder
from fencepost.runs.results.stored_run import StoredRun

_MISTAKES = Path(__file__).parents[2] / "docs/guides/mistakes.md"


def render(result: LockTestResult, directory: Path) -> str:
    """Return the page, with links that are relative to `directory`."""
    failures = [(*one, _evidence(one[1], Path(result.folder), directory)) for one in terminal.entries(result)]
    page = report.templates().get_template("test.html")
    return page.render(result=result, failures=failures, words=vocabulary, summary=terminal)


def _evidence(failure: Failure, folder: Path, directory: Path) -> dict[str, Any] | None:
    if failure.folder is None:
        return None
    run = RunFolder(folder / failure.folder)
    return {
        "diagram": diagram(run, failure.claim),
        "fix": failure.mistake and _section(failure.mistake),
        "report": os.path.relpath(run.report, directory),
        "repro": run.repro.read_text("utf-8"),
    }


def diagram(run: RunFolder, claim: str) -> request_diagram.Diagram | None:
    """Return the sequence diagram of a case's first violation of `claim`, with the request at fault marked."""
    for _, finding in explanation.worst_first(document(run.results), claim):
        stored, history = StoredRun(run), checker.read(run.history)
        view, wire = HistoryView.of(history.events, stored.drawing_options), stored.wire
        culprit = Blame(finding, history, wire, view.timeline.clients).request if view.timeline.clients else None
        return request_diagram.diagram(finding, view, wire, culprit)
    return None


def _section(mistake: Mistake) -> list[str]:
    """Return the manual's section on a mistake, as prose and code in turn. The page must work without the manual."""
    sections = _MISTAKES.read_text("utf-8").split("\n## ")
    text = next((one.partition("\n")[2] for one in sections if one.lower().startswith(mistake.name)), "")
    return [part.strip("\n") for part in re.split("```(?:python)?", text)]
