"""The names and paths that masking must leave alone, because IDs are made of them and programs read them back.

A development password is often the name of its project, its service or its user. Masking that name would protect
nothing, but change the IDs of bugs and break their replays. Like secrets, names are known to the whole process.
"""

from __future__ import annotations

import functools
import re
from pathlib import Path

from cluster import secret_spans
from cluster.own_version import PACKAGES

#: Replaced, never mutated: threads read it.
_names: frozenset[str] = frozenset()


def add(*names: str | Path | None) -> None:
    """Never mask these names or paths from now on. One that has a password by its form, as a URL may, is ignored."""
    global _names
    if new := {str(name) for name in names if name} - _names:
        _names |= {name for name in new if not secret_spans.find(name)}


def include(text: str) -> bool:
    """Return whether a text is part of a name, or of Fencepost's own words: its checks, faults, fields and phrases."""
    return any(text in name for name in _names) or _is_in_own_code(text)


def around(text: str, part: str) -> list[tuple[int, int]]:
    """Return the start and end in `text` of each name that contains `part`."""
    return [found.span() for name in _names if part in name for found in re.finditer(re.escape(name), text)]


@functools.cache
def _is_in_own_code(text: str) -> bool:
    """Search the code, since a list of its words would go stale. Only a secret that turns up in output gets here."""
    root, wanted = Path(__file__).parents[1], text.encode(errors="surrogateescape")
    files = (file for package in PACKAGES for file in (root / package).rglob("*.py") if file.is_file())
    return any(wanted in file.read_bytes() for file in files)
