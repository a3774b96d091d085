"""Writes a run's `repro.yaml`."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import cast

import yaml

from checker import Results
from checker.claims.catalog import CATALOG
from checker.history import Event
from cluster import places
from cluster.redaction import mask
from fencepost.results.bugs import fair_replay
from fencepost.results.entries import bug_entry
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.runs.analysis import bug_report
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario, ScenarioError, override, schema
from fencepost.scenario.brief import dump_brief
from fencepost.scenario.by_role import by_role
from fencepost.scenario.reproduces import DIGEST, Reproduces, digest
from fencepost.scenario.writer import dump_repro, to_yaml

logger = logging.getLogger(__name__)


def write(path: Path, scenario: Scenario, title: str = "") -> None:
    """Write a scenario in its short and portable form. Raises OSError."""
    comment = "".join(f"# {line}\n" for line in title.splitlines())
    story = comment + dump_brief(replace(scenario, reproduces=None))
    if (bug := scenario.reproduces) is None:
        schema.write_linked(path, story)
        return
    fields = bug.to_dict()
    if bug.is_edited:
        fields[DIGEST] = "edited"
    elif scenario.test is None and mask(story, runnable=True) == story:  # masking a secret rewrites the file
        fields[DIGEST] = digest(cast(yaml.Node, yaml.compose(story)))
    schema.write_linked(path, story + to_yaml({"reproduces": fields}))


def bug_of(entry: BugEntry) -> Reproduces:
    return Reproduces((entry.claim,) if entry.claim in CATALOG else (), entry.diagnosis)


def with_chances(bug: Reproduces, results: Results | None, events: Sequence[Event]) -> Reproduces:
    """Return the bug with the chances that a clean run needs, given a run that has shown it."""
    if results is None or not bug.checks:
        return bug
    return replace(bug, across=fair_replay.spanned(bug.checks[0], results, events))


def describe_run(outcome: Outcome, scenario: Scenario, events: Sequence[Event]) -> None:
    """Write the `repro.yaml` of a run whose entries are stored. `scenario` has its faults as they occurred."""
    if places.loop_factory(scenario.place) is None:  # a simulation repeats its elections
        scenario = with_roles(scenario, events, outcome.scenario)
    entries = bug_entry.read(outcome.folder.path)
    known = outcome.scenario.reproduces
    if known is not None and (not entries or any(is_about(known, entry) for entry in entries)):
        scenario = replace(outcome.scenario, version=scenario.version)  # its rate is that of the file as it is
        if known.is_edited and entries:  # now it has failed itself
            scenario = replace(scenario, reproduces=replace(known.with_rate(0, 0), is_edited=False))
    elif entries:
        scenario = replace(scenario, reproduces=with_chances(bug_of(entries[0]), outcome.results, events))
    write(outcome.folder.repro, scenario)
    bug_report.update_scenario(outcome.folder)


def describe_case(outcome: Outcome, events: Sequence[Event], *, on_used_cluster: bool = False) -> None:
    """Add its bug to the `repro.yaml` of a test's case, and its roles if a leader was seen. Raises OSError.

    The file of a case `on_used_cluster` has the earlier cases too, which the run's own script must not replace.
    """
    file = outcome.folder.repro
    entries = bug_entry.read(outcome.folder.path)
    text = file.read_text("utf-8").removeprefix(schema.LINK)
    if not entries or "\nreproduces:" in text:
        return
    bug = with_chances(bug_of(entries[0]), outcome.results, events)
    ran = outcome.scenario
    scenario = with_roles(ran, events) if ran.workload.steps and not on_used_cluster else ran
    title = text.partition("\n")[0].removeprefix("# ") if text.startswith("# ") else ""
    if scenario != ran or text.endswith(dump_repro(ran)):
        write(file, replace(scenario, reproduces=bug), title)
    else:  # the test has put a search there, or a script that tries each node
        schema.write_linked(file, text + to_yaml({"reproduces": bug.to_dict()}))


def with_roles(scenario: Scenario, events: Sequence[Event], planned: Scenario | None = None) -> Scenario:
    """Return the scenario by role, or unchanged if it has something that cannot be combined with roles."""
    changed = by_role(scenario, events, planned)
    if changed == scenario:
        return scenario
    try:
        return override(changed)
    except ScenarioError as problem:
        logger.info("repro.yaml keeps the names of the nodes: %s", problem)
        return scenario


def is_about(bug: Reproduces, entry: BugEntry) -> bool:
    """Return whether a record describes this entry of its own run."""
    if bug.diagnosis and entry.diagnosis:
        return bug.diagnosis == entry.diagnosis
    return entry.claim in bug.checks
