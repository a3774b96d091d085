"""Writes a summary as JUnit XML, with a test case for each child of its result.

A bug, a missed expectation and too little testing are failures, and any other missing verdict is an error. A tolerated
bug is skipped, as pytest skips an expected failure. CI servers show skipped cases as green, so an incomplete result
gets one more case, which is an error.
"""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from junitparser import Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from checker import severity
from fencepost.basics import command_hints
from fencepost.basics.atomic_files import write_text
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.output.summary import Summary
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result

#: The characters that XML 1.0 cannot hold, even escaped.
_FORBIDDEN = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
#: The status of a run, a case and a history that passed.
_PASSED = ("passed", "held", "valid")


def write(path: Path, summary: Summary) -> None:
    """Write the file. Raises OSError."""
    result = summary.result
    suite = TestSuite(_safe(result.name))
    suite.add_property("summary", _safe(summary.severity or summary.news))
    if result.no_chance:
        suite.add_property("not tested", "; ".join(result.no_chance))
    seen: Counter[object] = Counter()
    for child in (*result.children, *_incomplete(result)):
        case = _case(child, summary)
        seen[child.test_id] += 1
        if seen[child.test_id] > 1:  # GitLab shows only one case of a name
            case.name = f"{case.name} #{seen[child.test_id]}"
        suite.add_testcase(case)
    xml = JUnitXml("fencepost")
    xml.add_testsuite(suite)
    xml.update_statistics()  # type: ignore[no-untyped-call]
    write_text(path, xml.tostring().decode("utf-8"))  # type: ignore[no-untyped-call]


def _incomplete(result: Result) -> list[Result]:
    """Return a case for the gaps, unless a child's error already shows that the result is incomplete."""
    if result.test_id is None or not result.blocking or Error in map(_element, result.children):
        return []
    reasons = "; ".join(dict.fromkeys(gap.reason for gap in result.blocking))
    gap = Gap(Kind.INCOMPLETE, reasons)
    return [Result(gaps=[gap], status="incomplete", message=f"incomplete: {reasons}", test_id=result.test_id)]


def _element(child: Result) -> type[Failure | Error | Skipped] | None:
    kinds = {gap.kind for gap in child.gaps}
    if child.exit in (Exit.VIOLATED, Exit.COVERAGE) or Kind.UNMET in kinds:
        return Failure
    if child.exit is not Exit.VALID and Kind.NOT_RUN not in kinds:
        return Error
    return None if child.status in _PASSED else Skipped


def _case(child: Result, summary: Summary) -> TestCase:
    group, name = child.test_id or ("", child.name)
    case = TestCase(_safe(name), classname=_safe(group), time=round(child.seconds, 3))
    if (element := _element(child)) is not None:
        whole = {bug.entry.id: bug.entry for bug in (*summary.bugs, *summary.folded)}
        entries = dict.fromkeys(whole.get(bug.entry.id, bug.entry).text() for bug in child.bugs)
        outcome = element(_safe(_message(child)), child.status)
        outcome.text = _safe("\n\n".join([*entries, *(gap.reason for gap in child.blocking)]))
        case.result = [outcome]
    if child.folder is not None:
        folder = RunFolder(child.folder)
        report = f"report {folder.report}\n" if folder.report.exists() else ""
        case.system_out = _safe(f"{child.name}\n{report}again {command_hints.command(['repro', str(folder.repro)])}")
    if child.caveats:
        case.system_err = _safe("\n".join(f"note: {caveat}" for caveat in child.caveats))
    return case


def _message(child: Result) -> str:
    if not child.bugs:
        return child.message
    harm = severity.headline(dict.fromkeys(bug.entry.claim for bug in child.bugs))
    return "; ".join(filter(None, (harm, child.bugs[0].tolerated, child.message)))


def _safe(text: str) -> str:
    return _FORBIDDEN.sub("�", text)
