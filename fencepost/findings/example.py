"""Keeps the best example of a finding in its directory."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from checker.history import NEMESIS, Event
from fencepost.atomic_files import write_text
from fencepost.findings import history_excerpt
from fencepost.findings.finding import Finding, Size
from fencepost.findings.violations import Violation
from fencepost.report import explanation, node_logs, timeline_drawing
from fencepost.run_folder import RunFolder
from fencepost.runs.results import bug_report
from fencepost.runs.results.stored_run import StoredRun


class Example:
    """A violation in a run, explained."""

    def __init__(self, violation: Violation, run: RunFolder, events: Sequence[Event]) -> None:
        self._violation, self._run, self._events = violation, run, events
        self._told = explanation.explain_finding(
            violation.signature.claim, violation.evidence, events, StoredRun(run).drawing_options
        )
        nodes = len({event.node for event in events if event.node is not None})
        faults = len({(event.value or {}).get("fault") for event in events if event.process == NEMESIS} - {None})
        self._size = Size(nodes, faults, len(self._told.cited))

    def beats(self, finding: Finding) -> bool:
        # An explanation that names a cause cites one more operation, but is worth more than a shorter one.
        return (not self._told.has_cause, self._size.weight) < (not finding.has_cause, finding.smallest.weight)

    def describing(self, finding: Finding) -> Finding:
        """Return the finding with this as its example."""
        return replace(
            finding,
            smallest=self._size,
            headline=self._told.headline,
            steps=self._told.steps,
            meaning=tuple(self._told.meaning),
            run=f"{self._run.path.parent.name}/{self._run.path.name}",
            has_cause=self._told.has_cause,
            logs=tuple(node_logs.as_text(explanation.with_logs(self._told, self._run).logs)),
        )

    def write(self, target: RunFolder) -> None:
        """Replace the example in a finding's directory. Raises OSError."""
        results = {"claims": {self._violation.signature.claim: {"findings": [self._violation.evidence]}}}
        _keep(self._run, results, self._events, self._told, target)


def _keep(
    run: RunFolder,
    results: Mapping[str, Any],
    events: Sequence[Event],
    told: explanation.Explanation,
    target: RunFolder,
) -> None:
    """Replace a finding's example run. The files are staged first, so that a full disk leaves the old ones intact."""
    target.path.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.path, prefix=".draft-") as name:
        draft = RunFolder(Path(name))
        for file in filter(Path.is_file, (run.record, run.repro, run.versions, run.requirements, run.wire)):
            shutil.copy(file, draft.path)
        if run.code.is_dir():
            shutil.copytree(run.code, draft.code)
        node_logs.copy(run, draft, told.moments)
        if draft.repro.exists():  # the run's own text may be about its other violation
            bug_report.write(draft, results, events)
        write_text(draft.path / "picture.svg", timeline_drawing.svg(told, alone=True))
        if events:
            history_excerpt.write(run, events, told, draft)
        for old in (target.code, target.path / "nodes"):
            shutil.rmtree(old, ignore_errors=True)
        for file in (target.record, target.history, target.wire):  # the new example may have none
            file.unlink(missing_ok=True)
        for path in list(draft.path.iterdir()):
            path.replace(target.path / path.name)
