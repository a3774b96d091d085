"""Writes a suite's summary as JUnit XML, for CI servers.

status                element                          why
passed                -                                the run ended as its scenario expects
violation             failure, type "violation"        the service violated a claim
expectation-not-met   failure, type "expectation-..."  a violation was expected and did not occur
coverage              failure, type "coverage"         nothing was violated, but too little was exercised
unknown               error, type "unknown"            there is no verdict
harness               error, type "harness"            the harness failed, which says nothing about the service
bad-file              error, type "bad-file"           the scenario cannot be used
not-run               skipped                          the suite was interrupted before this run

CI servers show skipped cases as green. So an incomplete suite without an error gets one more case, which is one.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from junitparser import Error, Failure, Skipped, TestCase

from checker import Verdict, severity
from fencepost import command_hints
from fencepost.junit_file import write_suite, xml_safe
from fencepost.report import bug_entry
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.suites.entry_tests import is_test
from fencepost.suites.findings_update import SuiteFindings
from fencepost.suites.leads import Lead
from fencepost.suites.summary import Summary, claims_with, violated

_ELEMENTS: dict[Status, type[Failure] | type[Error] | type[Skipped]] = {
    Status.VIOLATION: Failure,
    Status.UNMET: Failure,
    Status.COVERAGE: Failure,
    Status.UNKNOWN: Error,
    Status.HARNESS: Error,
    Status.BAD_FILE: Error,
    Status.NOT_RUN: Skipped,
}


def write(path: Path, summary: Summary, found: SuiteFindings | None = None) -> None:
    """Write the summary to `path`. Raises OSError."""
    runs = (found or SuiteFindings((), frozenset())).runs(summary)
    cases = [_case(summary.name, entry, leads) for entry, leads in runs]
    erred = any(_ELEMENTS.get(entry.status) is Error for entry in summary.entries)
    if summary.gaps and not erred:
        cases.append(TestCase("the suite is complete", classname=xml_safe(_word(summary.name))))
        cases[-1].result = [Error(message=xml_safe(f"incomplete: {'; '.join(summary.gaps)}"), type_="incomplete")]
    write_suite(path, summary.name, cases)


def _case(suite: str, entry: Entry, leads: Sequence[Lead]) -> TestCase:
    seed = entry.run.get("seed")
    details = ", ".join(filter(None, (entry.variant, None if seed is None else f"seed {seed}")))
    name = f"{entry.name} ({details})" if details else entry.name
    if leads and is_test(entry):  # a test has an entry for each of its bugs
        signature = leads[0].finding.signature
        name += f": {signature.claim} {signature.id}"
    # Jenkins treats the text before the last dot as a package.
    classname = f"{_word(suite)}.{_word(entry.file.stem if entry.file.stem != 'repro' else entry.file.parent.name)}"
    case = TestCase(xml_safe(name), classname=xml_safe(classname), time=round(entry.seconds, 3))
    # A known violation is reported the way pytest reports an expected failure.
    element = Skipped if entry.known is not None else _ELEMENTS.get(entry.status)
    if element is not None:
        result = element(message=xml_safe(_message(entry)), type_=str(entry.status))
        result.text = xml_safe(_details(entry, leads))
        case.result = [result]
    if entry.folder is not None:
        folder = RunFolder(entry.folder)
        again = command_hints.command(["repro", str(folder.repro)])
        report = f"report {folder.report}\n" if folder.report.exists() else ""
        case.system_out = xml_safe(f"seed {seed}\n{report}again {again}")
    if caveats := entry.caveats:
        case.system_err = xml_safe("\n".join(f"note: {caveat}" for caveat in caveats))
    return case


def _message(entry: Entry) -> str:
    message = entry.message if entry.known is None else f"known violation {entry.known}: {entry.message}"
    if entry.status is Status.VIOLATION and (claims := violated(entry)):
        return f"{severity.headline(claims, undecided=claims_with([entry], Verdict.UNKNOWN))}; {message}"
    return message


def _details(entry: Entry, leads: Sequence[Lead]) -> str:
    bugs = [lead.entry(elsewhere=True) for lead in leads]
    if not bugs and entry.folder is not None:
        bugs = bug_entry.read(entry.folder)
    parts = [bug.text() for bug in bugs]
    if not (leads and is_test(entry)):  # a bug's entry may be that of another run, which lacks this one's doubts
        parts.append(_findings(entry))
    return "\n\n".join(parts).strip() or entry.message


def _word(text: str) -> str:
    return text.replace(".", "-")


def _findings(entry: Entry) -> str:
    return "\n\n".join(
        f"{name}: {finding['message']}"
        for name, result in ((entry.results or {}).get("claims") or {}).items()
        for finding in result["findings"]
        if finding["verdict"] != "valid"
    )
