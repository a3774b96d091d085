"""The files in which a suite reports its result."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from fencepost.basics.atomic_files import has_earlier_output, write_json, write_text
from fencepost.gates.suites import metrics, page
from fencepost.gates.suites.findings_update import SuiteFindings
from fencepost.gates.suites.summary import Summary
from fencepost.output import junit, markdown

_UNFINISHED = "the suite has not finished: it is still running, could not start, or was killed"


@dataclass(frozen=True, slots=True)
class Reports:
    """The path of each report, or None if it is not wanted."""

    junit: Path | None
    summary: Path | None
    markdown: Path | None
    metrics: Path | None
    html: Path | None = None

    def writers(self, result: Summary, found: SuiteFindings) -> Iterator[tuple[Path, Callable[[Path], None]]]:
        """Yield each wanted path, and the function that writes the report there. That raises OSError."""
        summary = page.summary_of(result, found, elsewhere=True)
        writers: list[tuple[Path | None, Callable[[Path], None]]] = [
            (self.junit, lambda path: junit.write(path, summary)),
            (self.summary, lambda path: write_json(path, found.document(result))),
            (self.markdown, lambda path: write_text(path, markdown.page(summary))),
            (self.metrics, lambda path: write_text(path, metrics.page(result, found))),
            (self.html, lambda path: write_text(path, page.render(result, found, path.parent))),
        ]
        yield from ((path, write) for path, write in writers if path is not None)

    def withdraw(self, *, create: bool = False) -> None:
        """Replace the reports of an earlier suite with ones that say that this one has not finished.

        If this one is killed or refused, a CI server would otherwise publish the earlier result as its own. Metrics
        stay, because they are scraped while the suite runs. With `create`, missing reports are written too.
        """
        unfinished = Summary("suite", distrust=(_UNFINISHED,))
        for path, write in replace(self, metrics=None).writers(unfinished, SuiteFindings((), frozenset())):
            with contextlib.suppress(OSError):  # the caller checks that the paths are writable
                if has_earlier_output(path) or (create and not path.exists()):
                    path.parent.mkdir(parents=True, exist_ok=True)
                    write(path)
