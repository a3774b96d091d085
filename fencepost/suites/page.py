"""A suite run as one static page, which a CI job can publish."""

from __future__ import annotations

import base64
import logging
import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from checker.severity import worst_first
from fencepost import report, vocabulary
from fencepost.atomic_files import write_text
from fencepost.report.bug_entry import BugEntry
from fencepost.run_folder import RunFolder
from fencepost.store import last_suite
from fencepost.suites import leads
from fencepost.suites.findings_update import SuiteFindings
from fencepost.suites.summary import Summary

logger = logging.getLogger(__name__)


class _Bug(NamedTuple):
    id: str
    state: str
    urgent: bool
    entry: BugEntry
    picture: str | None
    report: str | None


def store(path: Path | None, summary: Summary, found: SuiteFindings) -> Path | None:
    """Write the page and the list of bugs beside the journal at `path`. Return the page, or None on failure."""
    if path is None:
        return None
    folder = RunFolder(path.parent)
    try:
        last_suite.write(folder, (lead.repro.parent for lead in _worst_first(found)), summary.gaps)
        write_text(folder.report, render(summary, found, folder.path))
    except OSError as problem:
        logger.warning("the suite's page cannot be written: %s", problem)
        return None
    return folder.report


def render(summary: Summary, found: SuiteFindings, directory: Path) -> str:
    """Return the page. Only its links to full reports, which are relative to `directory`, need other files."""
    runs = [leads.abridged(*run) for run in found.runs(summary)]
    page = report.templates().get_template("suite.html")
    return page.render(
        summary=summary,
        found=found,
        verdict=vocabulary.VERDICTS[summary.verdict],
        bugs=list(_bugs(found, directory)),
        runs=[(run, run.caveats, _link(run.folder, directory)) for run in runs],
    )


def _worst_first(found: SuiteFindings) -> list[leads.Lead]:
    """Return the bugs that are new or fail the suite before the others, and each group by severity."""
    return sorted(found.leads, key=lambda lead: (not lead.urgent, worst_first(lead.finding.shown.claim)))


def _bugs(found: SuiteFindings, directory: Path) -> Iterator[_Bug]:
    for lead in _worst_first(found):
        folder, entry = lead.repro.parent, lead.entry(elsewhere=True)
        link = _link(folder, directory) or _link(lead.report and lead.report.parent, directory)
        yield _Bug(lead.finding.id, found.state(lead.finding), lead.urgent, entry, _embedded(folder), link)


def _embedded(finding: Path) -> str | None:
    """Return a finding's picture as the source of an image, in which even a tampered file cannot run a script."""
    if not RunFolder(finding).report.is_file():  # the numbers in that of an earlier release are not those of `Seen`
        return None
    try:
        return "data:image/svg+xml;base64," + base64.b64encode((finding / "picture.svg").read_bytes()).decode()
    except OSError:
        return None


def _link(folder: Path | None, directory: Path) -> str | None:
    if folder is None or not (page := RunFolder(folder).report).is_file():
        return None
    return os.path.relpath(page, directory)
