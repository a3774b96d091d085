"""Reads what `cluster.libraries.runtime.line_coverage` has recorded, and finds the lines that no client ran.

Only files in which some function ran are counted, so a library's modules for other servers are not.
"""

from __future__ import annotations

import contextlib
import linecache
import logging
import subprocess
from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from cluster.libraries.runtime import line_coverage, line_trace
from cluster.redaction import redact
from fencepost.basics import secret_files
from fencepost.basics.run_folder import RunFolder
from fencepost.results.coverage import FileCoverage, Gap

#: A file's path and a line's number.
Line = tuple[str, int]
#: A function's name, its first line, and the lines of its body.
Function = tuple[str, int, list[int]]

#: So many lines before a missed one are shown with it. They usually have the condition that was never met.
CONTEXT_LINES = 2
CODE_CHARACTERS_MAX = 200
LISTING_BUDGET_S = 30

_RECORDS = f"clients/*{line_coverage.SUFFIX}"
_decode = msgspec.json.Decoder(Line).decode

logger = logging.getLogger(__name__)


def reached(run: RunFolder) -> frozenset[Line]:
    """Return the lines that the clients of one run have executed."""
    return frozenset(line for file in run.path.glob(_RECORDS) for line in _read(file))


def collect(test: RunFolder) -> set[Line]:
    """Return the lines that any client of a test has executed. Delete the records, which name this machine's paths."""
    lines: set[Line] = set()
    for file in (*test.path.glob(_RECORDS), *test.path.glob(f"*/*/{_RECORDS}")):
        lines.update(_read(file))
        file.unlink()
    return lines


def _read(file: Path) -> list[Line]:
    lines: list[Line] = []
    with contextlib.suppress(OSError, msgspec.DecodeError):  # a full disk may leave half a line
        lines.extend(map(_decode, file.read_bytes().splitlines()))
    return lines


def measure(lines: Collection[Line], python: str | Path, library: str, root: Path) -> list[FileCoverage]:
    """Return the coverage of each file that has one of `lines`. `python` and `library` are those of the clients."""
    if not lines:
        return []
    command = [python, "-E", "-m", "runtime.line_coverage", library, *sorted({file for file, _ in lines})]
    try:
        listed = subprocess.run(
            command, cwd=line_trace.RUNTIME, capture_output=True, check=True, timeout=LISTING_BUDGET_S
        )
        functions = msgspec.json.decode(listed.stdout, type=dict[str, list[Function]])
        files = [_file(file, functions[file], lines, root) for file in functions]
    except (OSError, subprocess.SubprocessError, msgspec.DecodeError):
        logger.exception("the lines of the lock's code could not be listed, so there is no coverage")
        return []
    return sorted((file for file in files if file.ran), key=lambda file: -file.ran)


def _file(path: str, functions: Sequence[Function], lines: Collection[Line], root: Path) -> FileCoverage:
    ran = {number for file, number in lines if file == path}
    quotable = secret_files.is_quotable(Path(path))
    gaps = []
    for name, first, body in functions:
        if missed := tuple(number for number in body if number not in ran):
            code = _excerpt(path, first, missed) if quotable else {}
            gaps.append(Gap(name, first, len(missed) < len(body), missed, code))
    possible = {number for _, _, body in functions for number in body}
    name = line_trace.INSTALLED.sub("", path).removeprefix(f"{root.absolute()}/")
    return FileCoverage(name, len(possible), len(possible & ran), tuple(gaps))


def _excerpt(path: str, first: int, missed: Sequence[int]) -> dict[int, str]:
    shown = {number for last in missed for number in range(max(first, last - CONTEXT_LINES), last + 1)}
    return {number: redact(linecache.getline(path, number).rstrip())[:CODE_CHARACTERS_MAX] for number in sorted(shown)}
