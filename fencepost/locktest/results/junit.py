"""Writes the result of `fencepost test` as JUnit XML, with a `testcase` element for each of its cases."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from junitparser import Error, Failure, Skipped, TestCase
from msgspec.structs import replace

from fencepost import command_hints, vocabulary
from fencepost.junit_file import write_suite, xml_safe
from fencepost.locktest.results import bug_entries
from fencepost.locktest.results import result as lock_test
from fencepost.locktest.results.result import CaseResult, LockTestResult, State
from fencepost.locktest.results.verdict import decide

_ELEMENTS: dict[State, type[Failure | Error | Skipped]] = {
    State.BROKEN: Failure,
    State.ERROR: Error,
    State.UNKNOWN: Error,
    State.NOT_EXERCISED: Skipped,
    State.NOT_PROMISED: Skipped,
}


def write(path: Path, result: LockTestResult) -> None:
    """Write the result as JUnit XML, the worst failures first. Raises OSError.

    Each reason why the test is incomplete becomes an error case. A tolerated failure is skipped.
    """
    gaps = [CaseResult("complete", "test", "the test is incomplete", State.ERROR, one) for one in result.problems]
    failures = sorted((*result.parts, *result.unconfirmed), key=lambda one: one.tolerated is not None)
    order = {name: place for place, name in enumerate(dict.fromkeys(name for one in failures for name in one.cases))}

    def failure_of(case: CaseResult) -> lock_test.Failure | None:
        """Return the failure that a run shows, an untolerated one first. Another run of its case may show others."""
        claims = (*case.claims_in(State.BROKEN), *case.unconfirmed, case.fault)
        return next((one for one in failures if case.name in one.cases and one.claim in claims), None)

    # A tolerated failure hides no missing verdict.
    unclear = (gap for gap in decide(result, tolerant=True).gaps if gap.case and gap.case.name in order)
    gaps += [
        replace(gap.case, name=f"{gap.case.name}.verdict", state=State.UNKNOWN, reason=gap.reason)
        for gap in unclear
        if gap.case is not None and gap.reason != gap.case.reason
    ]
    cases = sorted((*result.cases, *gaps), key=lambda case: order.get(case.name, len(order)))
    elements = [_element(case, failure_of(case), result) for case in cases]
    names: Counter[str] = Counter()
    for case, element in zip(cases, elements, strict=True):  # a rerun can have shown another violation
        names[case.name] += 1
        if names[case.name] > 1:
            element.name += f" ({names[case.name]})"
    write_suite(path, result.library, elements, {"summary": result.summary})


def _element(case: CaseResult, failure: lock_test.Failure | None, result: LockTestResult) -> TestCase:
    classname = f"{result.library.replace('.', '-')}.{case.fault}"  # Jenkins reads a dot as a package
    element = TestCase(xml_safe(case.name), classname=xml_safe(classname), time=case.seconds)
    if (kind := _ELEMENTS.get(case.state)) is not None:
        label = vocabulary.state(case.state)
        if failure is not None:
            label = failure.tolerated or ("unsafe" if failure.safety else "availability problem")
            kind = Skipped if failure.tolerated else kind
        outcome = kind(xml_safe(vocabulary.plain(f"{label}: {case.title}: {case.reason}")), case.state.value)
        if failure is not None:
            outcome.text = xml_safe(bug_entries.shown(failure, result).text())
        element.result = [outcome]
    if case.folder is not None:
        again = command_hints.command(["repro", str(Path(result.folder, case.folder, "repro.yaml"))])
        element.system_out = xml_safe("\n".join([case.title, *case.caveats, again]))
    return element
