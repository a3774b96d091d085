"""Decides from a history whether a lock service kept its promises, and explains why. Usable as a standalone library.

    history = checker.read("history.jsonl")
    results = checker.check(history, ["linearizable", "fencing"], checker.Options(clock_error=0.01))
    print(results.verdict, results.exit_code)
    for finding in results.claims["fencing"].findings:
        print(finding.message)

A malformed history raises HistoryError, and an unknown claim OptionsError. Both messages say what was expected.
"""

from checker.check import CLAIMS, DEFAULT_CLAIMS, EXCUSABLE, NEVER_INVALID, Engine, check, check_file, precedence_graph
from checker.claims.catalog import CATALOG
from checker.claims.claim import Claim, Family, Severity
from checker.claims.coverage import COVERAGE_KEYS
from checker.committed_log import Applied, Evidence, Proposal
from checker.history import Event, History, HistoryError, HistoryWriter, Operation, read
from checker.options import Options, OptionsError, Plan
from checker.promises import PromiseError, Promises
from checker.severity import headline, severity_of
from checker.timeline import Timeline
from checker.verdict import COVERAGE, CitedOperation, ClaimResult, Fault, Finding, Results, Verdict

__all__ = [
    "CATALOG",
    "CLAIMS",
    "COVERAGE",
    "COVERAGE_KEYS",
    "DEFAULT_CLAIMS",
    "EXCUSABLE",
    "NEVER_INVALID",
    "Applied",
    "CitedOperation",
    "Claim",
    "ClaimResult",
    "Engine",
    "Event",
    "Evidence",
    "Family",
    "Fault",
    "Finding",
    "History",
    "HistoryError",
    "HistoryWriter",
    "Operation",
    "Options",
    "OptionsError",
    "Plan",
    "PromiseError",
    "Promises",
    "Proposal",
    "Results",
    "Severity",
    "Timeline",
    "Verdict",
    "check",
    "check_file",
    "headline",
    "precedence_graph",
    "read",
    "severity_of",
]
