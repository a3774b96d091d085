"""Writes the outcomes of `fencepost check` as JUnit XML, with one test case per history."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from junitparser import Error, Failure, TestCase

from fencepost.exits import Exit
from fencepost.histories.outcome import LABELS, Outcome
from fencepost.junit_file import write_suite, xml_safe


def write(path: Path, outcomes: Iterable[Outcome]) -> None:
    """Write the file. As in a suite, a history without a verdict is an error rather than a failure. Raises OSError."""
    write_suite(path, "fencepost check", map(_case, outcomes))


def _case(outcome: Outcome) -> TestCase:
    case = TestCase(xml_safe(outcome.path), classname="check", time=round(outcome.document.get("seconds", 0), 3))
    if reasons := outcome.reasons:
        element = Failure if outcome.code in (Exit.VIOLATED, Exit.COVERAGE) else Error
        result = element(message=xml_safe(reasons[0].partition("\n")[0]), type_=LABELS[outcome.code])
        result.text = xml_safe("\n\n".join(reasons))
        case.result = [result]
    if warnings := outcome.document.get("warnings"):
        case.system_err = xml_safe("\n".join(f"warning: {warning}" for warning in warnings))
    return case
