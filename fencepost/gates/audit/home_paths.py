"""Replaces the user's home directory with `~` in an audit's files, which are meant to be published.

Paths get there in tracebacks, servers' logs and command lines, so the files are rewritten once all runs have ended, and
before their certificates and checksums are made. Copies of the tested code must keep their digests, and binary files
their offsets, so these are only reported.
"""

from __future__ import annotations

import html
import json
import os
import re
from pathlib import Path
from urllib.parse import quote

#: A path starts after anything but a part of a longer path or URL. JSON has escapes such as \n before it.
_START = rb"(?:(?<![\w.~-])|(?<=\\[nt]))"
_END = rb"(?![\w-]|\.\w)(?P<entry>/[\w.-]*)?"


def remove(folder: Path, files: str = "**/*") -> list[Path]:
    """Rewrite the `files` of `folder`. Return those that still name the home directory. Raises OSError."""
    home = Path(os.path.expanduser("~"))
    if not home.is_absolute() or not home.name:
        return []
    spellings = _spellings(home)
    pattern = re.compile(_START + b"(?:" + b"|".join(map(re.escape, spellings)) + b")" + _END)

    def in_scenario(found: re.Match[bytes]) -> bytes:
        entry = found["entry"] or b"/"  # YAML reads a lone ~ as null
        # A path that this machine lacks is one in a container, which a replay needs as it is.
        on_this_machine = any(home.glob(f"{entry[1:].decode()}*"))
        return b"~" + entry if on_this_machine else found[0]

    left = []
    for file in sorted(folder.glob(files)):
        if file.is_symlink() or not file.is_file() or not os.access(file, os.R_OK):
            continue
        content = file.read_bytes()
        if not any(spelling in content for spelling in spellings) or not pattern.search(content):
            continue
        if b"\0" in content or _is_tested_code(file, folder) or not os.access(file, os.W_OK):
            left.append(file)
        else:  # in place, since the cases of a test share files through hard links
            file.write_bytes(pattern.sub(in_scenario if file.suffix == ".yaml" else rb"~\g<entry>", content))
    return left


def _spellings(home: Path) -> list[bytes]:
    """Return the directory as it appears in plain text, JSON, URLs and HTML, the longest first."""
    spellings: set[str] = set()
    for path in (str(home), str(home.resolve())):
        spellings |= {path, json.dumps(path)[1:-1], quote(os.fsencode(path)), html.escape(path)}
    return sorted(map(os.fsencode, spellings), key=lambda spelling: (-len(spelling), spelling))


def _is_tested_code(file: Path, folder: Path) -> bool:
    parents = (folder / parent for parent in file.relative_to(folder).parents)
    return any(parent.name == "code" and parent.with_name("versions.json").exists() for parent in parents)
