"""A service under measurement, and where its bugs go in its sources.

An edit inserts its `code` before or after the first match of an anchor in the function or type `in`, or else at the end
of the file. In that code, BUG is the bug's switch, which the service's `probe.go` defines.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path

GOPATH = Path("/usr/share/gocode")


@dataclass(frozen=True)
class Service:
    """`project` is a user's directory, with the module `adapter`. `build` makes the images."""

    project: Path
    adapter: str
    bugs: Collection[str]
    build: Callable[[], None]
    #: The Compose variables of each unsafe configuration. It is measured like a bug, but logs no hits.
    misconfigurations: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    #: Further bugs, which the search must not be tuned on.
    unseen: Collection[str] = ()


def position(text: str, edit: Mapping[str, str]) -> int:
    """Return where an edit's code goes. Raises ValueError."""
    if not (anchor := edit.get("before") or edit.get("after")):
        return len(text)
    start, end = 0, len(text)
    if name := edit.get("in"):
        if not (scope := re.search(rf"^(func (\(.*?\) )?{name}\(|type {name} )", text, re.MULTILINE)):
            raise ValueError(name)
        start, end = scope.start(), text.index("\n}\n", scope.start())
    return text.index(anchor, start, end) + len(edit.get("after", ""))
