"""The scenarios and suites that come with the package, by their names."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from itertools import takewhile
from pathlib import Path

import yaml

import workloads
from fencepost.exits import UserError

#: Where they are, in the package `workloads`; of two with one name the first counts.
FOLDERS = ("scenarios", "field", "stories", "suites")
_HOME = Path(workloads.__file__).parent


def scenarios() -> Mapping[str, Path]:
    """All but the suites."""
    return _named(*(folder for folder in FOLDERS if folder != "suites"))


def suites() -> Mapping[str, Path]:
    return _named("suites")


def resolve(path: Path) -> Path:
    """The file that is meant: what is there under that path, else the shipped one of that name, else the path."""
    if path.exists() or not _may_be_name(path):
        return path
    return _named(*FOLDERS).get(path.name, path)


def find(path: Path) -> Path:
    """As `resolve`, for what a user has typed. Raises UserError where a name is nobody's."""
    found = resolve(path)
    if not found.exists() and path.stem in _named(*FOLDERS):  # as the manual has it, which speaks of a checkout
        raise UserError(f"{path}: found no such file; the shipped one goes by its name alone, {path.stem}")
    if found.exists() or not _may_be_name(path):
        return found
    close = difflib.get_close_matches(path.name, _named(*FOLDERS), n=1)
    hint = f"; did you mean {close[0]}?" if close else ""
    raise UserError(f"{path}: neither a file nor a shipped scenario (`fencepost scenarios` lists them){hint}")


def about(file: Path) -> str:
    """What a shipped file says of itself: a suite in its description, a scenario in the comment at its top."""
    text = file.read_text(encoding="utf-8")
    if not text.startswith("#"):
        return str(yaml.safe_load(text).get("description", ""))
    comment = takewhile(lambda line: line.startswith("#"), text.splitlines())
    return " ".join(line.lstrip("# ") for line in comment)


def _may_be_name(path: Path) -> bool:
    return not path.suffix and len(path.parts) == 1


def _named(*folders: str) -> dict[str, Path]:
    found: dict[str, Path] = {}
    for folder in folders:
        for file in sorted((_HOME / folder).glob("*.yaml")):
            found.setdefault(file.stem, file)
    return found
