"""Keeps the released import paths of modules that have moved.

An old path yields the same module object as the new one, so classes and patches are shared. The finder runs first,
or Python would load the modules of a moved package a second time under their old names. It is in `checker` because
every other package may import that.
"""

from __future__ import annotations

import importlib
import sys
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

#: (old package, new package): the modules that moved between them.
_MOVES = {
    ("checker.claims", "checker.faults"): ("affected_clients", "exemptions", "fault_scope", "faults_during_calls"),
    ("checker.claims", "checker.service"): ("outages", "slow_service"),
    ("fencepost.runs", "fencepost.runs.provenance"): ("source_files", "tested_code", "versions"),
    ("fencepost.runs", "fencepost.runs.results"): (
        "analysis",
        "bug_report",
        "node_evidence",
        "outcome",
        "result_entry",
        "stored_run",
        "tables",
        "violation_rate",
    ),
    ("workloads", "workloads.generators"): (
        "client_state_machine",
        "combinators",
        "generator",
        "seeds",
        "thread_combinators",
    ),
    ("workloads", "workloads.behaviours"): (
        "abandoned_locks",
        "disconnecting_clients",
        "final_generator",
        "guarded_resource",
        "hedged_releases",
        "holder_queries",
        "library_workloads",
        "mixed_leases",
        "mutex",
        "protected_register",
        "retrying_clients",
        "waiters",
    ),
    ("fencepost.scenario", "fencepost.scenario.syntax"): ("value_parsers", "yaml_decoding", "yaml_document"),
    ("fencepost.scenario", "fencepost.scenario.rules"): (
        "step_capability_checks",
        "trigger_validation",
        "truncation",
        "validation",
    ),
    ("fencepost.locktest", "fencepost.locktest.cases"): (
        "baseline_cases",
        "baseline_requests",
        "case_scenario",
        "request_cases",
        "server_cases",
        "standard_cases",
    ),
    ("fencepost.locktest", "fencepost.locktest.results"): ("html_report",),
    ("fencepost.locktest", "fencepost.diagnosis"): (
        "blame",
        "mistakes",
        "client_traces",
        "culprit",
        "source_lines",
        "observations",
    ),
    ("fencepost.report", "fencepost.diagnosis"): ("blame", "mistakes"),
    ("fencepost.findings", "fencepost.replays"): ("bisecting",),
    ("fencepost.report", "fencepost.results"): ("bug_marks",),
    ("fencepost.locktest", "fencepost.locktest.planning"): (
        "agenda",
        "machine_gaps",
        "next_cases",
        "progress",
        "request_plan",
        "scheduler",
    ),
    ("fencepost.locktest.clusters", "fencepost.locktest.planning"): ("cluster_plan",),
    ("fencepost.locktest.sequences", "fencepost.locktest.planning"): ("explorer",),
    ("fencepost.locktest.running", "fencepost.scenario"): ("fixed_addresses",),
    ("fencepost.locktest", "fencepost.locktest.running"): (
        "case_directories",
        "case_executor",
        "kept_data",
        "load",
        "servers_used",
    ),
    ("fencepost.locktest", "fencepost.locktest.judging"): (
        "attempt",
        "failure_entries",
        "failure_marks",
        "lock_coverage",
        "result_aggregation",
        "root_causes",
        "run_log",
        "surprises",
        "tolerance",
    ),
    ("fencepost.locktest.search", "fencepost.locktest.periods"): (
        "bug_details",
        "periods",
        "progress",
        "reduction",
        "search_log",
        "searcher",
        "totals",
    ),
    ("fencepost.search", "fencepost.fuzzing.simulated"): (
        "corpus",
        "coverage_gaps",
        "edge_case_inputs",
        "fuzz",
        "fuzz_scheduler",
        "history_coverage",
        "short_variants",
        "simulated_run",
        "variants",
    ),
    ("fencepost.search", "fencepost.shrinking"): ("shrink",),
    ("fencepost.search", "fencepost.lockd_tools"): ("kill_matrix", "model_checking"),
    ("fencepost.locktest.observations", "fencepost.diagnosis.observations"): (
        "calls",
        "observation",
        "overlaps",
        "servers",
        "stuck_locks",
    ),
}
_RENAMED = {
    "fencepost.locktest.result": "fencepost.results.lock_test",
    "fencepost.locktest.results.result": "fencepost.results.lock_test",
    "fencepost.locktest.merged_outcome": "fencepost.results.of_test",
    "fencepost.search.library_fuzz": "fencepost.suites.per_seed",
    "fencepost.fuzzing.per_seed": "fencepost.suites.per_seed",
    "fencepost.search.shrink_candidates": "fencepost.shrinking.candidates",
    "fencepost.search.shrink_real_nodes": "fencepost.shrinking.real_nodes",
    "fencepost.locktest.search": "fencepost.locktest.periods",
}
MOVED = _RENAMED | {f"{old}.{name}": f"{new}.{name}" for (old, new), names in _MOVES.items() for name in names}


class _OldPaths(MetaPathFinder, Loader):
    """A finder and loader for the keys of `MOVED`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        # An import returns whatever its loader leaves in `sys.modules`.
        sys.modules[module.__name__] = importlib.import_module(MOVED[module.__name__])


sys.meta_path.insert(0, _OldPaths())
