"""Finds the files of findings that cannot be read. To skip one would drop an open bug, or misjudge its replay."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path

from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.findings import storage
from fencepost.findings.example import ORIGIN
from fencepost.scenario import ScenarioError, read

REMEDY = "restore the file, or delete the bug's directory"
_ID = re.compile(r"f[0-9a-f]{7}")


def expect_readable(findings: Path) -> None:
    """Raise UserError if a `finding.json` is damaged. Filing its bug again would overwrite its history."""
    problems = []
    for file in (folder / storage.FILE for folder in _directories(findings) if (folder / storage.FILE).exists()):
        try:
            storage.read(file)
        except storage.DamagedError as problem:
            problems.append(f"{file}: cannot be read: {problem}; {REMEDY}")
    if problems:
        raise UserError("\n".join(problems))


def without_record(findings: Path) -> list[Path]:
    """Return the missing `finding.json` of each directory that has a finding's example."""
    examples = (folder for folder in _directories(findings) if RunFolder(folder).repro.exists())
    return [folder / storage.FILE for folder in examples if not (folder / storage.FILE).exists()]


def of_example(example: RunFolder) -> Iterator[str]:
    """Yield a message for each file that a finding's replay needs and cannot read."""
    for file in (example.repro, *filter(Path.exists, [example.path / ORIGIN])):
        try:
            read(file)
        except ScenarioError as problem:
            yield str(problem).partition("\n")[0]
    try:
        if example.versions.exists():
            json.loads(example.versions.read_text("utf-8"))
    except (OSError, ValueError, RecursionError) as problem:
        yield f"{example.versions}: cannot be read: {problem}"


def _directories(findings: Path) -> list[Path]:
    """Return the directories that are named like a finding. Those beside them may be the user's own."""
    return [folder for folder in sorted(findings.glob("*/")) if _ID.fullmatch(folder.name)]
