"""Collects a suite's entries, and runs a single entry.

Entries come from files on the command line, from directories (sorted by name) and from suite files. A missing or
invalid file becomes a failed entry, and the others still run. An entry passes if its run meets the scenario's
expectation, which may be a violation.
"""

from __future__ import annotations

import contextlib
import logging
import math
import os
import random
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from checker.chance_counts import ANY, NO_FAULT
from checker.faults.exemptions import STARVATION
from checker.severity import is_safety
from checker.verdict import NEUTRAL, Verdict
from fencepost.basics import vocabulary
from fencepost.basics.exits import UserError
from fencepost.gates.suites.summary import Summary as Summary
from fencepost.results.bugs import fair_replay
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario, ScenarioError, hosts_file, shipped, suite_file
from fencepost.scenario.suite_file import SuiteEntry

logger = logging.getLogger(__name__)


_SUFFIXES = (".yaml", ".yml")


def collect(
    paths: Sequence[Path], seed: int = 0, *, network: str | None = None, hosts: Path | None = None
) -> list[SuiteEntry]:
    """Expand scenario files, suite files and directories into entries, in order.

    The seed varies those of the scenarios, and selects one of each suite's `planted` ones. `network` overrides every
    entry's network, and `hosts` the hosts file of the others. Raises UserError, and ScenarioError for an invalid suite
    or hosts file.
    """
    entries: list[SuiteEntry] = []
    for path in map(shipped.find, paths):
        if path.is_dir():
            found = sorted(file for file in path.iterdir() if file.suffix in _SUFFIXES and file.is_file())
            # A findings directory has a subdirectory per finding.
            found += sorted(path.glob("*/repro.yaml"))
            if not found:
                raise UserError(f"{path}: no scenarios in this directory; expected files that end in .yaml or .yml")
            entries += map(SuiteEntry, found)
        elif suite_file.is_suite(path):
            suite = suite_file.load(path)
            entries += suite.entries
            entries += random.Random(f"{seed}/planted").sample(suite.planted, min(1, len(suite.planted)))
        else:
            entries.append(SuiteEntry(path))
    if hosts is not None:
        hosts_file.load(hosts)
        entries = [
            one if one.planted and not one.hosts else replace(one, hosts=os.path.abspath(hosts)) for one in entries
        ]
    return [replace(one, seed_offset=seed, network=network or one.network) for one in entries]


def scenarios_of(planned: Sequence[SuiteEntry]) -> dict[int, Scenario]:
    """Return the scenarios of the entries by index, each only once for all of its seeds."""
    first: dict[SuiteEntry, int] = {}
    for place, entry in enumerate(planned):
        first.setdefault(replace(entry, seed=None), place)
    loaded = {}
    for entry, place in first.items():
        with contextlib.suppress(ScenarioError):  # its own run reports that
            loaded[place] = entry.load()
    return loaded


def title(paths: Sequence[Path]) -> str:
    """Return a suite's name: that of its suite file or single path, or "scenarios" if there are several paths."""
    if len(paths) != 1:
        return "scenarios"
    (path,) = map(shipped.resolve, paths)
    return suite_file.load(path).name if path.is_file() and suite_file.is_suite(path) else path.resolve().stem


def run_entry(
    one: SuiteEntry, run_one: Callable[[SuiteEntry], Outcome], left_s: float = math.inf
) -> tuple[SuiteRun, bool]:
    """Run one entry, and return its result and whether the user interrupted. Errors become the entry's status.

    A run that CPU starvation left without a verdict is repeated, if both attempts fit into `left_s` seconds.
    """
    file, began = one.file, time.monotonic()

    def ended(status: Status, message: str) -> SuiteRun:
        return SuiteRun(file, one.name, status, message, seconds=time.monotonic() - began)

    try:
        outcome = run_one(one)
        if _starved(outcome) and 2 * (time.monotonic() - began) < left_s:
            first, outcome = outcome, run_one(one)
            if outcome.results is not None:
                note = f"this is a second attempt: CPU starvation left {first.folder.path} without a verdict"
                outcome = replace(outcome, results=replace(outcome.results, warnings=(*outcome.results.warnings, note)))
    except ScenarioError as problem:
        return replace(ended(Status.BAD_FILE, str(problem)), seconds=0.0), False
    except KeyboardInterrupt:
        return ended(Status.NOT_RUN, "interrupted"), True
    except UserError as problem:
        # For example a full store. The earlier runs still count.
        return ended(Status.HARNESS, str(problem)), False
    except Exception as problem:
        # A harness failure in one run must not lose the results of the others.
        logger.exception("Fencepost failed while running %s", file)
        return ended(Status.HARNESS, f"{type(problem).__name__}: {problem}"), False
    entry = entry_of(file, outcome, time.monotonic() - began)
    if one.server_version is not None:
        entry = replace(entry, message=f"server {one.server_version}: {entry.message}")
    if one.version is not None:
        entry = for_newer_release(one.version, entry, _no_chance(outcome))
    return entry, outcome.signal is not None


def _starved(outcome: Outcome) -> bool:
    """Return whether the run has no verdict because CPU starvation could explain what it found."""
    if outcome.results is None or outcome.results.violated or outcome.signal is not None:
        return False
    findings = (finding for result in outcome.results.claims.values() for finding in result.findings)
    doubts = [one for one in findings if one.verdict is Verdict.UNKNOWN]
    lasting = any(one.data.get("kind") != STARVATION and one.operations and is_safety(one.claim) for one in doubts)
    return not lasting and any(one.data.get("kind") == STARVATION for one in doubts)


def entry_of(file: Path, outcome: Outcome, seconds: float) -> SuiteRun:
    scenario = outcome.scenario
    took_effect = None
    if scenario.nemesis and outcome.results is not None:
        took_effect = outcome.results.coverage.get("faults", 0) > 0
    return SuiteRun(
        file,
        scenario.name,
        outcome.status,
        describe(outcome),
        outcome.to_dict(),
        seconds,
        took_effect,
        bool(scenario.expect.invalid),
    )


def _no_chance(outcome: Outcome) -> str:
    """Return why the run could not have shown the violation that its scenario expects; empty if it could."""
    if outcome.status is not Status.UNMET or outcome.results is None:
        return ""
    story = outcome.folder.history if outcome.scenario.workload.steps else None
    return fair_replay.missing(outcome.scenario.expect.invalid[0], (ANY, NO_FAULT), outcome.results.chances, story)


def for_newer_release(version: str, entry: SuiteRun, no_chance: str = "") -> SuiteRun:
    """Adjust the result of a run with a newer library release than its scenario names.

    If the expected violation no longer occurs, the run passes. The bug counts as fixed if it had its chance.
    """
    if entry.status is Status.UNMET and (entry.results or {}).get("verdict") == Verdict.VALID:
        message = f"not seen in {version}, but {no_chance}" if no_chance else f"fixed in {version}: every check passed"
        return replace(entry, status=Status.PASSED, planted=False, message=message)
    return replace(entry, message=f"with {version}: {entry.message}")


def describe(outcome: Outcome) -> str:
    """Explain a run's status in a line or two."""
    results = outcome.results
    if outcome.failure is not None and outcome.status is Status.HARNESS:
        return outcome.failure
    if results is None:
        return f"interrupted by {outcome.interrupted} before anything was checked"
    found = f"violated: {vocabulary.checks(results.violated)}" if results.violated else "nothing was violated"
    if outcome.interrupted is not None:
        found = f"interrupted by {outcome.interrupted}, and until then {found}"
        if outcome.cut_short:
            return found
    if results.below_floor and not results.violated:
        return "; ".join(results.below_floor)
    expect = outcome.scenario.expect
    if expect.invalid:
        if outcome.expected:
            return found
        expected = f"expected a violation of {vocabulary.checks(expect.invalid)}"
        if not expect.is_shown_by(results):
            return f"{expected}, but {found}"
        if graver := [claim for claim in results.violated if not expect.covers(claim)]:
            return f"{expected}, but more severe checks failed too: {vocabulary.checks(graver)}"
        return "; ".join([found, *(gap.reason.partition("\n")[0] for gap in outcome.in_suite.blocking)])
    if results.nothing_judged:
        return "nothing was checked"
    first = [
        finding.message.splitlines()[0]
        for result in results.claims.values()
        if result.verdict not in (Verdict.VALID, *NEUTRAL)
        for finding in result.findings[:1]
        if finding.message
    ]
    idle = any(result.verdict is Verdict.NOT_JUDGED for result in results.claims.values())
    first = list(dict.fromkeys(first))  # a test gives each violated check the reason of its case
    return "; ".join([*([found] if results.violated else []), *first]) or f"every {'applicable ' * idle}check passed"
