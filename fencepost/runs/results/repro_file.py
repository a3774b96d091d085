"""Writes a run's `repro.yaml`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from checker.claims.catalog import CATALOG
from fencepost.atomic_files import write_text
from fencepost.report.bug_entry import BugEntry
from fencepost.scenario import Scenario
from fencepost.scenario.reproduces import Reproduces
from fencepost.scenario.writer import dump_repro


def write(path: Path, scenario: Scenario, title: str = "") -> None:
    """Write a scenario in its short and portable form. Raises OSError."""
    comment = "".join(f"# {line}\n" for line in title.splitlines())
    write_text(path, comment + dump_repro(scenario))


def bug_of(entry: BugEntry) -> Reproduces:
    return Reproduces((entry.claim,) if entry.claim in CATALOG else (), entry.diagnosis)


def with_bug(scenario: Scenario, entries: Sequence[BugEntry]) -> Scenario:
    """Return the scenario with the record of its run's first bug. A replay of that bug keeps the record that it has."""
    if not entries:
        return scenario
    known = scenario.reproduces
    if known is not None and any(is_about(known, entry) for entry in entries):
        return scenario
    return replace(scenario, reproduces=bug_of(entries[0]))


def is_about(bug: Reproduces, entry: BugEntry) -> bool:
    """Return whether a record describes this entry of its own run."""
    if bug.diagnosis and entry.diagnosis:
        return bug.diagnosis == entry.diagnosis
    return entry.claim in bug.checks
