"""Keeps the released import paths of the modules of `fencepost` that have moved.

An old path yields the same module object as the new one, and a package takes its modules along. The finder of
`checker.moved_modules` cannot do this job: a program that imports `fencepost` may have a `checker` of its own.
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType

#: (old package, new package): the modules that moved between them. Each package has the name that it has today.
_MOVES = {
    ("fencepost", "fencepost.basics"): (
        "atomic_files",
        "audit_folder",
        "command_hints",
        "exits",
        "import_isolation",
        "masked_output",
        "option_defaults",
        "run_folder",
        "secret_files",
        "terminal_escaping",
        "version",
        "vocabulary",
    ),
    ("fencepost", "fencepost.results"): ("diagnosis", "evidence", "fault_rows", "request_effects", "stored_results"),
    ("fencepost", "fencepost.output"): ("chance_table", "console", "report"),
    ("fencepost", "fencepost.workers"): ("job_dispatch", "remote", "worker_pools"),
    ("fencepost", "fencepost.campaigns"): (
        "changed_calls",
        "fuzzing",
        "libraries",
        "lockd_tools",
        "locktest",
        "replays",
        "run_or_test",
        "shrinking",
    ),
    ("fencepost", "fencepost.runs"): ("store",),
    ("fencepost", "fencepost.gates"): ("audit", "ci", "findings_page", "histories", "suites", "web"),
    ("fencepost", "fencepost.commands"): ("maintenance",),
    ("fencepost.runs", "fencepost.runs.provenance"): ("source_files", "tested_code", "versions"),
    ("fencepost.runs", "fencepost.runs.analysis"): (
        "bug_report",
        "node_evidence",
        "outcome",
        "result_entry",
        "stored_run",
        "tables",
        "violation_rate",
    ),
    ("fencepost.scenario", "fencepost.scenario.syntax"): ("value_parsers", "yaml_decoding", "yaml_document"),
    ("fencepost.scenario", "fencepost.scenario.rules"): (
        "step_capability_checks",
        "trigger_validation",
        "truncation",
        "validation",
    ),
    ("fencepost.campaigns.locktest", "fencepost.campaigns.locktest.cases"): (
        "baseline_cases",
        "baseline_requests",
        "case_scenario",
        "request_cases",
        "server_cases",
        "standard_cases",
    ),
    ("fencepost.campaigns.locktest", "fencepost.campaigns.locktest.pages"): ("html_report",),
    ("fencepost.campaigns.locktest", "fencepost.results.diagnosis"): (
        "blame",
        "mistakes",
        "client_traces",
        "culprit",
        "source_lines",
        "observations",
    ),
    ("fencepost.output.report", "fencepost.results.diagnosis"): ("blame", "mistakes"),
    ("fencepost.findings", "fencepost.campaigns.replays"): ("bisecting",),
    ("fencepost.output.report", "fencepost.results.bugs"): ("bug_marks",),
    ("fencepost.campaigns.locktest", "fencepost.campaigns.locktest.planning"): (
        "agenda",
        "machine_gaps",
        "next_cases",
        "progress",
        "request_plan",
        "scheduler",
    ),
    ("fencepost.campaigns.locktest.clusters", "fencepost.campaigns.locktest.planning"): ("cluster_plan",),
    ("fencepost.campaigns.locktest.sequences", "fencepost.campaigns.locktest.planning"): ("explorer",),
    ("fencepost.campaigns.locktest.running", "fencepost.scenario"): ("fixed_addresses",),
    ("fencepost.campaigns.locktest", "fencepost.campaigns.locktest.running"): (
        "case_directories",
        "case_executor",
        "kept_data",
        "load",
        "servers_used",
    ),
    ("fencepost.campaigns.locktest", "fencepost.campaigns.locktest.judging"): (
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
    ("fencepost.campaigns.locktest.search", "fencepost.campaigns.locktest.periods"): (
        "bug_details",
        "periods",
        "progress",
        "reduction",
        "search_log",
        "searcher",
        "totals",
    ),
    ("fencepost.search", "fencepost.campaigns.fuzzing.simulated"): (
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
    ("fencepost.search", "fencepost.campaigns.shrinking"): ("shrink",),
    ("fencepost.search", "fencepost.campaigns.lockd_tools"): ("kill_matrix", "model_checking"),
    ("fencepost.campaigns.locktest.observations", "fencepost.results.diagnosis.observations"): (
        "calls",
        "observation",
        "overlaps",
        "servers",
        "stuck_locks",
    ),
    ("fencepost.findings", "fencepost.results.bugs"): (
        "bug_marks",
        "expectations",
        "former_ids",
        "own_steps",
        "same_bug",
        "signature",
        "violations",
    ),
    ("fencepost.campaigns.libraries", "fencepost.results.bugs"): ("checked_calls",),
    ("fencepost.campaigns.locktest.pages", "fencepost.results"): ("coverage", "search_figures"),
    ("fencepost.campaigns.fuzzing", "fencepost.gates.suites"): ("per_seed",),
    ("fencepost.output.report", "fencepost.results.entries"): (
        "bug_entry",
        "explanation",
        "run_entries",
        "log_lines",
        "request_diagram",
        "descriptions",
        "node_logs",
        "phrases",
        "leaders",
        "missing_calls",
        "history_view",
        "timed_log",
        "picture",
        "hold_intervals",
    ),
}
_RENAMED = {
    "fencepost.runs.results": "fencepost.runs.analysis",
    "fencepost.campaigns.locktest.results": "fencepost.campaigns.locktest.pages",
    "fencepost.campaigns.locktest.result": "fencepost.results.lock_test",
    "fencepost.campaigns.locktest.pages.result": "fencepost.results.lock_test",
    "fencepost.campaigns.locktest.merged_outcome": "fencepost.results.of_test",
    "fencepost.search.library_fuzz": "fencepost.gates.suites.per_seed",
    "fencepost.campaigns.fuzzing.per_seed": "fencepost.gates.suites.per_seed",
    "fencepost.search.shrink_candidates": "fencepost.campaigns.shrinking.candidates",
    "fencepost.search.shrink_real_nodes": "fencepost.campaigns.shrinking.real_nodes",
    "fencepost.campaigns.locktest.search": "fencepost.campaigns.locktest.periods",
    "fencepost.start": "fencepost.startup",
}
MOVED = _RENAMED | {f"{old}.{name}": f"{new}.{name}" for (old, new), names in _MOVES.items() for name in names}


def current_name(name: str) -> str:
    """Return the path that a module has today."""
    package, _, module = name.rpartition(".")
    if package:
        name = f"{current_name(package)}.{module}"
    return MOVED.get(name, name)


class OldPaths:
    """A finder and loader. It has no base class, because `importlib.abc` would slow the start of every program."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        current = current_name(name)
        if current == name or importlib.util.find_spec(current) is None:
            return None
        return ModuleSpec(name, self)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        # An import returns whatever its loader leaves in `sys.modules`.
        sys.modules[module.__name__] = importlib.import_module(current_name(module.__name__))
