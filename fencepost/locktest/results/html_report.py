"""The result of a test as one self-contained HTML page."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any

from fencepost import report, vocabulary
from fencepost.locktest.results import bug_entries, coverage, terminal
from fencepost.locktest.results.result import Failure, LockTestResult
from fencepost.locktest.results.search_plots import SearchPlots
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.runs.results import stored_picture

_MISTAKES = Path(__file__).parents[2] / "docs/guides/mistakes.md"


def render(result: LockTestResult, directory: Path) -> str:
    """Return the page, with links that are relative to `directory`."""
    bugs = bug_entries.listed(result, drawn=True)
    failures = [(entry, failure, _evidence(entry, failure, Path(result.folder), directory)) for entry, failure in bugs]
    page = report.templates().get_template("test.html")
    activity = result.search and result.search.activity
    plots = SearchPlots(activity) if activity and activity.answered else None
    return page.render(
        result=result, failures=failures, plots=plots, words=vocabulary, summary=terminal, coverage=coverage
    )


def _evidence(entry: BugEntry, failure: Failure, folder: Path, directory: Path) -> dict[str, Any] | None:
    if failure.folder is None:
        return None
    run = RunFolder(folder / failure.folder)
    mistake = entry.docs.partition("#")[2].replace("-", " ")
    return {
        "picture": stored_picture.of(entry, run),
        "mistake": mistake,
        "fix": mistake and _section(mistake),
        "report": os.path.relpath(run.report, directory),
        "repro": run.repro.read_text("utf-8"),
    }


def _section(mistake: str) -> list[str]:
    """Return the manual's section on a mistake, as prose and code in turn. The page must work without the manual."""
    sections = _MISTAKES.read_text("utf-8").split("\n## ")
    text = next((one.partition("\n")[2] for one in sections if one.lower().startswith(mistake)), "")
    return [part.strip("\n") for part in re.split("```(?:python)?", text)]
