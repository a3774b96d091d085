"""Turns a scenario and its outcome into warnings and the HTML report."""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from checker.history import Event
from fencepost.basics import command_hints
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.output import report
from fencepost.runs.analysis import software
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import Scenario, keepers, story, suite_file

logger = logging.getLogger(__name__)


def repro_command(scenario: Scenario, file: Path) -> str:
    """Return the command that replays a stored scenario `file` on the same code. The file does not name `--subject`."""
    subject = [] if scenario.subject is None else ["--subject", scenario.subject]
    return command_hints.command(["repro", str(file), *subject])


def ends_with_its_steps(scenario: Scenario) -> bool:
    """Return whether the time limit is only the bound that a story's steps imply, which its author never wrote."""
    return scenario.workload.steps is not None and scenario.time_limit_ns == story.time_limit_ns(scenario)


def replay_command(scenario: Scenario, folder: RunFolder) -> str:
    """Return the command that repeats the run with the same overrides.

    A scenario without a file of its own, such as one that a suite derives, is repeated from the run directory's copy.
    So is one with a `--subject`, an option that `run` lacks, or with variables for Compose, which only the copy has.
    """
    has_more = scenario.subject is not None or (scenario.deployment is not None and scenario.deployment.variables)
    if scenario.path is None or suite_file.is_suite(scenario.path) or has_more:
        return repro_command(scenario, folder.scenario)
    arguments = ["run", str(scenario.path), "--place", scenario.place]
    if scenario.hosts is not None:
        arguments += ["--hosts", scenario.hosts]
    if scenario.network is not None:
        arguments += ["--network", scenario.network]
    arguments += ["--seed", str(scenario.seed), "--nodes", str(scenario.nodes)]
    if not ends_with_its_steps(scenario):
        arguments += ["--time-limit", f"{scenario.time_limit_ns / 1e9:g}s"]
    return command_hints.command(arguments)


def version_warning(scenario: Scenario, version: str | None) -> tuple[str, ...]:
    """Return a warning if the tested `version` differs from the one that the scenario was written for."""
    if version is None or scenario.version in (None, version):
        return ()
    return (f"the scenario targets {scenario.version}, but this run used {version}",)


def run_info(outcome: Outcome) -> report.RunInfo:
    """Collect the run's metadata and notices for the report."""
    scenario = outcome.scenario
    stored = StoredRun(outcome.folder)
    options = stored.diagnosis_options
    promises = options.promises
    leased = promises is None or promises.lease != "never"
    tested = software.tested(outcome.folder)
    facts = {
        **({"code under test": tested} if tested else {}),
        **({} if scenario.library is None else {"library": scenario.library}),
        "system": scenario.system + (f", mutant {scenario.mutant}" if scenario.mutant else ""),
        "place": scenario.place,
        **({"network": str(network)} if (network := outcome.folder.recorded().get("network")) else {}),
        "nodes": str(scenario.nodes),
        "seed": str(scenario.seed),
        "workload": scenario.workload.kind,
        "clients": str(keepers.all_clients(scenario)),
        "keys": str(scenario.workload.keys),
        **({"lease": f"{scenario.workload.lease_ms / 1000:g} s"} if leased else {}),
        "clock error": f"{scenario.clock_error:.3g}",
        **({} if outcome.enough is None else {"stopped": "at the first violation"}),
    }
    notices = []
    if outcome.failure is not None:
        notices.append(f"Fencepost failed, so this report covers only what was recorded: {outcome.failure}")
    if outcome.interrupted is not None:
        notices.append(f"{outcome.interrupted} ended this run early: this report covers what was recorded until then.")
    if outcome.results is not None:
        notices += [f"Too little was tested: {cause}" for cause in outcome.results.below_floor]
    return report.RunInfo(
        title=scenario.name,
        facts=facts,
        command=command_hints.command(["repro", str(outcome.folder.repro)]),
        repro=outcome.folder.repro.read_text("utf-8") if outcome.folder.repro.exists() else None,
        notices=notices,
        expectation=_expectation(outcome),
        minimums=scenario.coverage,
        wire=stored.wire,
        folder=outcome.folder,
        options=options,
    )


def _expectation(outcome: Outcome) -> str | None:
    expected = outcome.scenario.expect.invalid
    if not expected:
        return None
    message = f"this scenario expects a violation of {', '.join(expected)}"
    return f"As expected: {message}." if outcome.expected else f"Not as expected: {message}."


def write_report(path: Path, events: Sequence[Event], results: dict[str, object], about: report.RunInfo) -> str | None:
    """Write the HTML report. A failure must not change the verdict, so log it and return its description."""
    if about.folder is not None and not about.folder_url:
        about = replace(about, folder_url=f"{os.path.relpath(about.folder.path, path.parent)}/")
    try:
        write_text(path, report.render(events, results, about))
    except Exception as problem:
        logger.exception("the report could not be written")
        return f"the report could not be written ({type(problem).__name__}: {problem})"
    return None
