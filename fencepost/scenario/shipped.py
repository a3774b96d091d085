"""Looks up the shipped scenarios and suites by name."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from itertools import takewhile
from pathlib import Path

import yaml

import workloads
from fencepost.basics.exits import UserError

#: Directories in the package `workloads`. If two files have the same name, the first wins,
#: and the other is called FOLDER/NAME.
FOLDERS = ("scenarios", "field", "stories", "release", "suites")
HOME = Path(workloads.__file__).parent


def scenarios() -> Mapping[str, Path]:
    """Return the shipped scenarios by name, excluding suites."""
    return _named(*(folder for folder in FOLDERS if folder != "suites"))


def suites() -> Mapping[str, Path]:
    return _named("suites")


def is_shipped(file: Path) -> bool:
    return file.resolve().is_relative_to(HOME.resolve())


def resolve(path: Path) -> Path:
    """Return `path` if it exists, else the shipped file of that name if there is one, else `path`."""
    if path.exists():
        return path
    if str(path.parent) in FOLDERS:
        return _named(path.parent.name).get(path.name, path)
    return _named(*FOLDERS).get(path.name, path) if _may_be_name(path) else path


def find(path: Path) -> Path:
    """Resolve a path or name that the user typed. Raises UserError for an unknown name."""
    found = resolve(path)
    if not found.exists() and path.stem in _named(*FOLDERS):  # a path inside a checkout
        raise UserError(f"{path}: there is no such file; for the shipped scenario, use its name: {path.stem}")
    if found.exists() or not _may_be_name(path):
        return found
    if (adapter := Path(f"{path.name.partition(':')[0]}.py")).is_file():
        raise UserError(
            f"{path}: expected a scenario; if {adapter} is an adapter, use `fencepost try`, `test` or `fuzz`"
        )
    close = difflib.get_close_matches(path.name, _named(*FOLDERS), n=1)
    hint = f"; did you mean {close[0]}?" if close else ""
    raise UserError(f"{path}: neither a file nor a shipped scenario (`fencepost scenarios` lists them){hint}")


def summary(file: Path) -> str:
    """Return a suite's `description`, or the comment at the top of a scenario file."""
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
        for file in sorted((HOME / folder).glob("*.yaml")):
            found.setdefault(file.stem, file)
    return found
