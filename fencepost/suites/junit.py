"""A suite's summary as JUnit XML, for servers that read it.

status                element                          why
passed                -                                the run ended as its scenario expects
violation             failure, type "violation"        the service broke a claim
expectation-not-met   failure, type "expectation-..."  a violation was expected and did not show
coverage              failure, type "coverage"         nothing was violated, but too little was exercised
unknown               error, type "unknown"            there is no verdict
harness               error, type "harness"            the testbed failed, which says nothing about the service
bad-file              error, type "bad-file"           the scenario cannot be used
not-run               skipped                          the suite was interrupted before it
"""

from __future__ import annotations

import re
from pathlib import Path

from junitparser import Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from fencepost import invocation
from fencepost.files import write_text
from fencepost.run_folder import RunFolder
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status
from fencepost.suites.suite import Summary

_ELEMENTS: dict[Status, type[Failure] | type[Error] | type[Skipped]] = {
    Status.VIOLATION: Failure,
    Status.UNMET: Failure,
    Status.COVERAGE: Failure,
    Status.UNKNOWN: Error,
    Status.HARNESS: Error,
    Status.BAD_FILE: Error,
    Status.NOT_RUN: Skipped,
}

#: What XML 1.0 cannot hold, not even escaped.
_FORBIDDEN = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def write(path: Path, summary: Summary) -> None:
    """Write the file. Raises OSError."""
    suite = TestSuite(_plain(summary.name))
    for entry in summary.entries:
        suite.add_testcase(_case(summary.name, entry))
    suite.update_statistics()  # type: ignore[no-untyped-call]
    xml = JUnitXml("fencepost")
    xml.add_testsuite(suite)
    xml.update_statistics()  # type: ignore[no-untyped-call]
    content: bytes = xml.tostring()  # type: ignore[no-untyped-call]
    write_text(path, content.decode("utf-8"))


def _case(suite: str, entry: Entry) -> TestCase:
    seed = entry.run.get("seed")
    name = entry.name if seed is None else f"{entry.name} (seed {seed})"
    # Jenkins takes what is before the last dot for a package.
    classname = f"{_word(suite)}.{_word(entry.file.stem if entry.file.stem != 'repro' else entry.file.parent.name)}"
    case = TestCase(_plain(name), classname=_plain(classname), time=round(entry.seconds, 3))
    element = None if entry.known is not None else _ELEMENTS.get(entry.status)
    if element is not None:
        result = element(message=_plain(entry.message), type_=str(entry.status))
        result.text = _plain(_findings(entry) or entry.message)
        case.result = [result]
    if entry.folder is not None:
        folder = RunFolder(entry.folder)
        again = invocation.command(["repro", str(folder.repro)])
        case.system_out = _plain(f"seed {seed}\nreport {folder.report}\nagain {again}")
    if entry.caveats:
        case.system_err = _plain("\n".join(f"caveat: {caveat}" for caveat in entry.caveats))
    return case


def _word(text: str) -> str:
    return text.replace(".", "-")


def _findings(entry: Entry) -> str:
    return "\n\n".join(
        f"{name}: {finding['message']}"
        for name, result in ((entry.results or {}).get("claims") or {}).items()
        for finding in result["findings"]
        if finding["verdict"] != "valid"
    )


def _plain(text: str) -> str:
    return _FORBIDDEN.sub("�", text)
