"""A finished run, read back from its directory."""

from __future__ import annotations

from dataclasses import dataclass, replace

import checker
from fencepost.run_folder import RunFolder
from fencepost.runs.results import analysis, node_evidence
from fencepost.scenario import Scenario, read


@dataclass(frozen=True, slots=True)
class StoredRun:
    """A finished run's scenario, with the claims and options that it was checked with.

    Later changes to the run's adapter do not affect them.
    """

    scenario: Scenario
    claims: tuple[str, ...]
    options: checker.Options

    @staticmethod
    def of(folder: RunFolder) -> StoredRun:
        """Read a run directory. Raises ScenarioError, UserError, PromiseError."""
        # scenario.yaml has the planned faults, but may leave the claims to the adapter. repro.yaml lists them.
        scenario = replace(read(folder.scenario), checks=read(folder.repro).checks)
        evidence = node_evidence.read(folder.path)
        system = folder.section("system")
        spans = system.get("tokens_span_keys") is True
        options = analysis.options(scenario, spans, evidence)
        if isinstance(promised := (folder.section("library") or system).get("promises"), dict):
            options = replace(options, promises=checker.Promises.of(promised), tokens_span_keys=spans)
        return StoredRun(scenario, analysis.claims(scenario, evidence), options)
