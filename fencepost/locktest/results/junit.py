"""Writes the result of `fencepost test` as JUnit XML, with a `testcase` element for each of its cases."""

from __future__ import annotations

from pathlib import Path

from junitparser import Error, Failure, Skipped, TestCase

from fencepost import command_hints
from fencepost.junit_file import write_suite, xml_safe
from fencepost.locktest.results.result import CaseResult, LockTestResult, State

_ELEMENTS: dict[State, type[Failure | Error | Skipped]] = {
    State.BROKEN: Failure,
    State.ERROR: Error,
    State.UNKNOWN: Error,
    State.NOT_EXERCISED: Skipped,
    State.NOT_PROMISED: Skipped,
}


def write(path: Path, result: LockTestResult) -> None:
    """Write the result as JUnit XML; each reason why the test is incomplete becomes an error case. Raises OSError."""
    gaps = [CaseResult("complete", "test", "the test is complete", State.ERROR, one) for one in result.problems]
    write_suite(path, result.library, [_element(case, result) for case in (*result.cases, *gaps)])


def _element(case: CaseResult, result: LockTestResult) -> TestCase:
    classname = f"{result.library.replace('.', '-')}.{case.fault}"  # Jenkins reads a dot as a package
    element = TestCase(xml_safe(case.name), classname=xml_safe(classname), time=case.seconds)
    if case.state in _ELEMENTS:
        element.result = [
            _ELEMENTS[case.state](message=xml_safe(f"{case.title}: {case.reason}"), type_=case.state.value)
        ]
    if case.folder is not None:
        again = command_hints.command(["repro", str(Path(result.folder, case.folder, "repro.yaml"))])
        element.system_out = xml_safe("\n".join([case.title, *case.caveats, again]))
    return element
