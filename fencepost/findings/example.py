"""Keeps the best example of a finding in its directory."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import yaml

from checker.history import NEMESIS, Event
from fencepost.basics.atomic_files import write_text
from fencepost.basics.command_hints import NAME
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import history_excerpt
from fencepost.findings.finding import Size, TrackedBug
from fencepost.output.report import RunInfo, picture_svg
from fencepost.results.bugs import own_steps
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.same_bug import gravity, has_other_diagnosis
from fencepost.results.entries import bug_entry, descriptions, explanation, node_logs
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.stored_results import read_content
from fencepost.runs.analysis import analysis, bug_report, source_line_rerun
from fencepost.scenario import schema
from fencepost.scenario.reader import read_if_intact
from fencepost.scenario.writer import dump_repro

#: The subdirectory of a finding that has its first example, once another has replaced that.
FIRST = "first"
#: The scenario that found the example, as it was then. With the suffix of a scenario, a suite would run it.
ORIGIN = "repro.origin"
PICTURE = "picture.svg"
#: Selects only the basic checks of a test. Their own name, "try", is part of every "retry" too.
BASIC_CHECKS = "basic-checks"


class Example:
    """A violation in a run, explained. `origin` is the file of the scenario that led to the run."""

    def __init__(self, violation: Bug, run: RunFolder, events: Sequence[Event], origin: Path | None = None) -> None:
        self._violation = violation
        self._run = run
        self._events = events
        self._repeatable = violation.repeatable
        claim = violation.signature.claim
        self._found = found = replace(violation.evidence, claim=claim)
        self._origin = origin
        self._step = own_steps.last_of(found, events)
        self._recorded = recorded = bug_report.recorded(run, found, events)
        stored = [entry for entry in bug_entry.read(run.path) if entry.claim == claim]
        ids = [violation.signature.id, violation.id, *(signature.id for signature in violation.former[:1])]
        own = (entry for name in ids for entry in stored if entry.id == name)
        # Only the run itself could name a line or quote its rerun, since its traces are gone.
        wrong = descriptions.wrong_in(found, recorded.cluster)
        same = (entry for entry in stored if entry.wrong == wrong)
        traced = (entry for entry in same if entry.where or source_line_rerun.ROW in dict(entry.more))
        if run.test.exists():  # a basic check without a run
            entry = violation.entry
        else:
            entry = next(own, None) or next(traced, None) or bug_report.entry_of(recorded)
        self._entry = entry.renamed(violation.signature.id)
        self._told = explanation.of_entry(entry, recorded)
        nodes = recorded.cluster.size
        faults = len({(event.value or {}).get("fault") for event in events if event.process == NEMESIS} - {None})
        self._size = Size(nodes, faults, len(self._told.cited))

    def beats(self, finding: TrackedBug, stored: RunFolder, *, current: bool) -> bool:
        """Return whether this is better than the finding's example, which is `current` if this suite run gave it."""
        worth = _worth(self._entry, self._run, repeatable=self._repeatable)
        other = _worth(finding.entry or finding.shown, stored, repeatable=finding.repeatable)
        is_by_symptom = not (current or self._violation.signature.needs)
        if is_by_symptom and has_other_diagnosis(finding.example_marks, self._violation.marks):
            return False
        if worth != other:
            return worth > other
        if not current:  # the first example stays, unless its test never finished it or its lines have moved
            return finding.run is None or (self._repeatable and self._entry.where != finding.shown.where)
        if self._repeatable:  # a test lists its best example first
            return False
        # An explanation that names a cause cites one more operation, but is worth more than a shorter one.
        return (not self._told.has_cause, self._size.weight) < (not finding.has_cause, finding.smallest.weight)

    def describing(self, finding: TrackedBug) -> TrackedBug:
        """Return the finding with this as its example."""
        return replace(
            finding,
            smallest=self._size,
            entry=self._entry,
            repeatable=self._repeatable,
            example_marks=self._violation.marks,
            step=self._step,
            headline=self._told.headline,
            steps=self._told.steps,
            meaning=tuple(self._told.meaning),
            run=self._run.in_store,
            has_cause=self._told.has_cause,
            logs=(),
        )

    def write(self, target: RunFolder) -> None:
        """Replace the example in a finding's directory. Raises OSError."""
        origin = None if self._origin is None else read_if_intact(self._origin)
        self._copy_run(target)
        self._write_pages(target)
        (target.path / ORIGIN).unlink(missing_ok=True)
        if origin is not None:
            schema.write_linked(target.path / ORIGIN, dump_repro(origin))

    def _copy_run(self, target: RunFolder) -> None:
        """Replace the example run. The files are staged first, so that a full disk leaves the old ones intact."""
        run, events, told = self._run, self._events, self._told
        results = {"claims": {self._violation.signature.claim: {"findings": [self._found.to_dict()]}}}
        target.path.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.path, prefix=".draft-") as name:
            draft = RunFolder(Path(name))
            for file in filter(Path.is_file, (run.record, run.repro, run.versions, run.requirements, run.wire)):
                shutil.copy(file, draft.path)
            if run.test.exists() and draft.repro.exists():
                _select_basic_checks(draft.repro)
            if run.code.is_dir():
                shutil.copytree(run.code, draft.code)
            node_logs.copy(run, draft, told.moments)
            bug_entry.write(draft.path, [self._entry])
            if draft.repro.exists():  # the run's own text may be about its other violation
                schema.write_linked(draft.repro, draft.repro.read_text("utf-8"))
                bug_report.write(draft, results, events)
            if events:
                history_excerpt.write(run, events, self._found, told, draft)
            for old in (target.code, target.path / "nodes", target.path / "clients"):
                shutil.rmtree(old, ignore_errors=True)
            for stale in (target.record, target.history, target.wire, target.report, target.path / PICTURE):
                stale.unlink(missing_ok=True)
            for path in list(draft.path.iterdir()):
                path.replace(target.path / path.name)

    def _write_pages(self, target: RunFolder) -> None:
        """Write the picture and the report from the whole run, which may be deleted while its finding stays."""
        run, recorded = self._run, self._recorded
        if (drawn := picture_svg.drawn(self._entry, recorded.view, recorded.wire)) is None:
            return
        write_text(target.path / PICTURE, drawn.svg)
        subject = run.subject()
        about = RunInfo(
            title=self._entry.id,
            facts={**({"code under test": subject.label} if subject else {}), "run": run.in_store},
            command=f"{NAME} repro {self._entry.id}",
            options=recorded.view.options,
            wire=recorded.wire,
            folder=run,
            folder_url="./",  # the finding has copies of the logs
            entries=[self._entry],
        )
        analysis.write_report(target.report, self._events, read_content(run), about)


def has_story(folder: RunFolder) -> bool:
    """Return whether the directory's repro.yaml has been seen to reproduce its bug, as a reduced one has."""
    repro = read_if_intact(folder.repro)
    return bool(repro and repro.reproduces and repro.reproduces.seen)


def first_of(finding: Path) -> Path:
    """Return the directory with the first example of the finding in this one."""
    return finding / FIRST if (finding / FIRST).exists() else finding


def keep_first(target: RunFolder) -> None:
    """Copy a finding's example to its subdirectory `FIRST`, unless an earlier one is there. Raises OSError."""
    if target.repro.exists() and not (target.path / FIRST).exists():
        with tempfile.TemporaryDirectory(dir=target.path, prefix=".draft-") as draft:
            ignored = shutil.ignore_patterns(".draft-*", "finding.json", "finding.md")
            shutil.copytree(target.path, Path(draft, FIRST), ignore=ignored).rename(target.path / FIRST)


def _worth(entry: BugEntry, folder: RunFolder, *, repeatable: bool) -> tuple[int, ...]:
    return gravity(entry.claim), has_story(folder), repeatable, bool(entry.cause), bool(entry.where)


def _select_basic_checks(repro: Path) -> None:
    scenario = yaml.safe_load(repro.read_text("utf-8"))
    kept = {name: value for name, value in scenario["test"].items() if name not in ("for", "explore")}
    scenario["test"] = {**kept, "only": [BASIC_CHECKS]}
    write_text(repro, yaml.safe_dump(scenario, sort_keys=False, allow_unicode=True))
