"""Which lines of the lock's own code a test has run, as plain data in `test.json`."""

from __future__ import annotations

import msgspec

from cluster.plurals import counted


class Gap(msgspec.Struct, frozen=True):
    """A function, defined at `line`, whose `missed` lines never ran. `code` has them and their context, by number."""

    function: str
    line: int
    called: bool
    missed: tuple[int, ...]
    code: dict[int, str] = {}


class FileCoverage(msgspec.Struct, frozen=True):
    """Of the `lines` in a file's functions, so many `ran`."""

    file: str
    lines: int
    ran: int
    gaps: tuple[Gap, ...] = ()


def sentence(files: list[FileCoverage]) -> str:
    lines = sum(file.lines for file in files)
    ran = sum(file.ran for file in files)
    text = f"{ran} of {counted(lines, 'line')} of the client's code ran ({100 * ran // lines}%)"
    if uncalled := sum(len(gap.missed) for file in files for gap in file.gaps if not gap.called):
        return f"{text}; uncalled functions have {uncalled} of the rest"
    return text
