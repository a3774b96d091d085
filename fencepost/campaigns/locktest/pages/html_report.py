"""The result of a test as one self-contained HTML page."""

from __future__ import annotations

import re
from pathlib import Path

from fencepost.basics import vocabulary
from fencepost.campaigns.locktest.pages import summary
from fencepost.campaigns.locktest.pages.search_plots import SearchPlots
from fencepost.output import html
from fencepost.results.lock_test import LockTestResult
from fencepost.runs.analysis import stored_bugs

_MISTAKES = Path(__file__).parents[3] / "docs/reference/mistakes.md"


def render(result: LockTestResult, directory: Path) -> str:
    """Return the page, with links that are relative to `directory`."""
    activity = result.search and result.search.activity
    return html.page(
        summary.of(result, drawn=True),
        directory,
        stored_bugs.picture_of,
        "test.html",
        result=result,
        plots=SearchPlots(activity) if activity and activity.answered else None,
        words=vocabulary,
        section=_section,
    )


def _section(mistake: str) -> list[str]:
    """Return the manual's section on a mistake, as prose and code in turn. The page must work without the manual."""
    sections = _MISTAKES.read_text("utf-8").split("\n## ")
    text = next((one.partition("\n")[2] for one in sections if f"# {mistake}\n" in f"# {one.lower()}"), "")
    text = re.sub("### .*", "For example:", text)
    return [part.strip("\n") for part in re.split("```(?:python)?", text)]
