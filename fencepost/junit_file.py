"""Writes JUnit XML files."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path

from junitparser import JUnitXml, TestCase, TestSuite

from fencepost.atomic_files import write_text

_FORBIDDEN = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def xml_safe(text: str) -> str:
    """Replace the characters that XML 1.0 cannot hold, even escaped."""
    return _FORBIDDEN.sub("�", text)


def write_suite(path: Path, name: str, cases: Iterable[TestCase], properties: Mapping[str, str] | None = None) -> None:
    """Write one test suite as a JUnit XML file. Raises OSError.

    Cases with the same name are numbered, because GitLab shows only one of them.
    """
    seen: Counter[tuple[str | None, str | None]] = Counter()
    suite = TestSuite(xml_safe(name))
    for key, value in (properties or {}).items():
        suite.add_property(key, xml_safe(value))
    for case in cases:
        seen[identity := (case.classname, case.name)] += 1
        if seen[identity] > 1:
            case.name = f"{case.name} #{seen[identity]}"
        suite.add_testcase(case)
    suite.update_statistics()  # type: ignore[no-untyped-call]
    xml = JUnitXml("fencepost")
    xml.add_testsuite(suite)
    xml.update_statistics()  # type: ignore[no-untyped-call]
    content: bytes = xml.tostring()  # type: ignore[no-untyped-call]
    write_text(path, content.decode("utf-8"))
