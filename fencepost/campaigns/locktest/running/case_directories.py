"""Makes each case's directory an ordinary run directory, which `repro`, `explain`, findings and audits can use."""

from __future__ import annotations

import logging
import shutil

import checker
from checker.history import HistoryError
from fencepost import scenario as scenarios
from fencepost.basics.atomic_files import link_or_copy, write_json, write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.analysis import analysis, bug_report, record, repro_file
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.provenance.tested_code import Provenance
from fencepost.runs.provenance.versions import versions
from fencepost.runs.service_under_test import Service
from fencepost.scenario import Scenario, schema
from fencepost.scenario.writer import dump_repro

logger = logging.getLogger(__name__)


def record_subject(base: Scenario, test: RunFolder, server: Service) -> None:
    """Store the identity and a copy of the code under test, once for all cases."""
    provenance = Provenance(base, test)
    provenance.add_system(server.system)
    provenance.add_place(server.place)
    installed = server.version() if base.on_hosts else None
    version = server.serving or installed or server.version()
    system = {"name": base.system, "version": version, "tokens_span_keys": server.system.tokens_span_keys}
    recorded = versions(system, base.place, server.clients.record(provenance))
    write_json(test.versions, recorded | provenance.to_dict(version, server.place))


def prepare_case(scenario: Scenario, rules: record.Rules, title: str, folder: RunFolder, test: RunFolder) -> None:
    record.write(folder, scenario, rules)
    text = scenarios.dump(scenario)
    heading = f"{schema.LINK}# {title}\n"
    write_text(folder.scenario, heading + text)
    write_text(folder.repro, heading + (text if scenario.deployment is None else dump_repro(scenario)))
    shutil.copytree(test.code, folder.code, copy_function=link_or_copy)
    for file in (test.versions, test.requirements, test.path / schema.FILE):
        if file.exists():
            link_or_copy(file, folder.path / file.name)


def replace_repro(scenario: Scenario, title: str, folder: RunFolder) -> None:
    """Store another scenario than the run's own as the one that `repro` runs."""
    schema.write_linked(folder.repro, f"# {title}\n{dump_repro(scenario)}")


def write_reports(outcome: Outcome, *, on_used_cluster: bool = False) -> None:
    """Write a case's `issue.md` and report. A missing file costs only those, not the test's verdict. Raises OSError."""
    results = outcome.to_dict()
    try:
        events = checker.read(outcome.folder.history).events
        repro_file.describe_case(outcome, events, on_used_cluster=on_used_cluster)
        bug_report.write(outcome.folder, results, events)
        analysis.write_report(outcome.folder.report, events, results, analysis.run_info(outcome))
    except (FileNotFoundError, HistoryError) as problem:
        logger.warning("%s has no report: %s", outcome.folder.path, problem)
