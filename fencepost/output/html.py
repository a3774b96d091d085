"""Writes a summary as one static page. Only its links to the reports of single runs need other files."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from fencepost.basics.run_folder import RunFolder
from fencepost.output import report
from fencepost.output.summary import Summary
from fencepost.results.bugs.bug import Bug


def page(
    summary: Summary, directory: Path, picture: Callable[[Bug], object], template: str = "summary.html", **more: object
) -> str:
    """Return the page, with links relative to `directory`. Another `template` extends the default, and gets `more`."""

    def link(folder: Path | None) -> str | None:
        if folder is None or not RunFolder(folder).report.is_file():
            return None
        return os.path.relpath(RunFolder(folder).report, directory)

    return report.templates().get_template(template).render(summary=summary, picture=picture, link=link, **more)
